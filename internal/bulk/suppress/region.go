package suppress

import (
	"context"
	"errors"
	"strings"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/address"
)

var (
	errNoRegion   = errors.New("this phone number needs its country code with a plus sign, or a region from `usher find --region`")
	errIncomplete = errors.New("this is not a complete phone number")
)

// Region returns the country of the national phone numbers that a request names: the installation's, or else the one
// on which the channels agree. Otherwise it is "", because a guess could name a stranger.
func Region(ctx context.Context, svc *control.Service) (string, error) {
	region, err := svc.PhoneRegion(ctx)
	if err != nil || region != "" {
		return region, err
	}
	manifest, err := svc.Conn().Definitions().Manifest(ctx)
	return campaign.SharedRegion(manifest.Channels), err
}

// Canonical is [address.Reported] with the reason for a text that has no record.
func Canonical(text, region string) (string, error) {
	if canonical := address.Reported(text, region); canonical != "" {
		return canonical, nil
	}
	normal, err := address.Normalize(address.Bare(text))
	switch {
	case err != nil:
		return "", err
	case region == "" && !strings.HasPrefix(normal, "+"):
		return "", errNoRegion
	}
	return "", errIncomplete
}
