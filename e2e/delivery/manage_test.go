package delivery

import (
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestWebhookIsNotManagedByName(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.webhook(s.client, preset.Config{URL: r.URL})
	for name, hint := range map[string]bool{"crm": true, "missing": false} {
		_, err := s.service.RedriveAs(t.Context(), control.Actor{Name: "test"}, name)
		if control.CodeOf(err) != control.CodeNotFound || strings.Contains(err.Error(), "--parked") != hint {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
