package main

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
)

// getResources prints the stored resources that ref selects; an empty field selects all.
// If documents precede them, YAML starts with a separator.
func getResources(ctx context.Context, con *console, conn *bus.Conn, ref control.Ref, output string, preceded bool) error {
	all, err := selectResources(ctx, control.New(conn, controlConfig(con)), ref)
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

func selectResources(ctx context.Context, svc *control.Service, ref control.Ref) (all []control.Resource, err error) {
	if ref.Name != "" {
		one, err := svc.Resource(ctx, ref.Kind, ref.Name)
		if err != nil {
			return nil, err
		}
		return []control.Resource{*one}, nil
	}
	for _, kind := range svc.Kinds() {
		if err == nil && (ref.Kind == "" || ref.Kind == kind.Name) {
			var some []control.Resource
			some, err = svc.Resources(ctx, kind.Name)
			all = append(all, some...)
		}
	}
	return all, err
}
