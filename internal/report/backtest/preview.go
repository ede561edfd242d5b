package backtest

import (
	"context"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules/audience"
)

// Preview counts, without a node, the users who would enter and exit if the definitions were
// applied now. It calls progress with the running total after each partition.
func Preview(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, prune bool, progress func(*recorded.Forecast)) (*recorded.Forecast, error) {
	installation, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, err
	}
	preview, err := installation.Preview(ctx, definitions, prune)
	if err != nil {
		return nil, err
	}
	all := &recorded.Forecast{}
	for p := range installation.Settings.Partitions {
		f, err := preview.Count(ctx, p)
		if err != nil {
			return nil, err
		}
		all.Add(f)
		progress(all)
	}
	return all, nil
}
