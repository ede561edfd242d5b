//go:build browsers

package browsers

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestMain(m *testing.M) { os.Exit(program.RunUnshared(m, "../../cmd/usher")) }

func TestFirefox(t *testing.T) { testDemo(t, startFirefox) }

func TestWebKit(t *testing.T) { testDemo(t, startWebKit) }

func testDemo(t *testing.T, start func(*testing.T) driver) {
	testutil.Must(t, exec.Command("ip", "link", "set", "lo", "up").Run())
	p := page{t: t, run: start(t)}
	t.Log(p.evaluate(`return navigator.userAgent`))
	demo := startInHome(t, t.TempDir(), program.UnsharedBinary(), "demo", "--plain")
	shop := demo.Await(t, demo.Err, `(?m)^shop: (\S+)\n`)[1]
	console := demo.Await(t, demo.Err, `(?m)^console: (\S+)\n`)[1]

	p.open(console)
	launchCampaign(p)

	p.open(shop)
	p.await(`You opened Home`)
	p.click(button("Fjord 14"))
	p.click(button("Add to cart"))
	p.await(`Your inbox.* Come back`)
	showBannerAcrossFailover(p)

	p.open(shop)
	p.await(`Cart \(1\)`) // a new page knows it only from the visitor's actor

	p.open(console)
	p.click(link("Campaigns"))
	p.await(`Come back Running inbox [1-9]`)
	p.click(link("Come back"))
	p.await(`by day Messages [1-9]`)
}

func launchCampaign(p page) {
	p.click(link("Campaigns"))
	p.await(`No campaigns yet`)
	p.click(link("Launch a campaign"))
	p.click(field("Start from") + `//option[@value="unpaid-cart"]`)
	p.fill(field("Name"), "Come back")
	p.clickUntil(button("Launch"), "Launch anyway")
	p.click(button("Launch anyway"))
	p.await(`Come back Running`)
}

// showBannerAcrossFailover kills the visitor's node between the three views that the banner needs.
func showBannerAcrossFailover(p page) {
	const banner = "Still comparing plans"
	p.click(button("Pricing"))
	p.await(`1 cart item and 1 Pricing view\.`)
	node := p.await(`Stop (node-\d)`)[1]
	p.click(button("Stop " + node))
	p.click(button("Pricing"))
	p.await(node + ` was killed\. Your actor continued on node-\d`)
	p.await(`1 cart item and 2 Pricing views\.`)
	if strings.Contains(p.text(), banner) {
		p.t.Error("got the banner after two views, want it after three")
	}
	p.click(button("Pricing"))
	p.await(banner)
}
