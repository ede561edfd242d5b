package demo

import (
	"embed"
	"io/fs"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/control"
)

// Idle is the demo's session timeout. It is short, so that sessions end during a demo.
const Idle = 8 * time.Second

//go:embed audiences/*.yaml
var audiences embed.FS

//go:embed attributes.yaml
var attributesText string

//go:embed campaign.yaml
var campaignText string

// Audiences returns the files of the shop's five example audiences, by name.
func Audiences() (map[string][]byte, error) {
	files := map[string][]byte{}
	names, err := fs.Glob(audiences, "audiences/*.yaml")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if files[name], err = audiences.ReadFile(name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// parseDocuments returns everything that the demo applies, with its destinations aimed at the inbox.
func parseDocuments(kinds control.Kinds, inboxURL string) (*control.Documents, error) {
	files, err := Audiences()
	if err != nil {
		return nil, err
	}
	files["attributes.yaml"] = []byte(attributesText)
	files["campaign.yaml"] = []byte(strings.ReplaceAll(campaignText, "INBOX_URL", inboxURL))
	return kinds.Parse(files)
}
