package main

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
)

// getDestinations prints one stored destination, or all of them if name is empty.
// If documents precede them, YAML starts with a separator.
func getDestinations(ctx context.Context, con *console, conn *bus.Conn, name, output string, preceded bool) error {
	svc := control.New(conn, controlConfig(con))
	var all []control.Resource
	var err error
	if name == "" {
		all, err = svc.Resources(ctx, presets.Kind)
	} else if one, failed := svc.Resource(ctx, presets.Kind, name); failed == nil {
		all = append(all, *one)
	} else {
		err = failed
	}
	for i := 0; i < len(all) && err == nil; i++ {
		if output == "json" {
			_, err = fmt.Fprintf(con.data(), "%s\n", all[i].Spec)
			continue
		}
		if preceded || i > 0 {
			con.print("---")
		}
		var text []byte
		if text, err = presets.YAML(all[i].Spec); err == nil {
			_, err = con.out.Write(text)
		}
	}
	return err
}
