package catalog

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

// These tests cover the control service's checks of models, which need real destinations and channels.

const (
	accountModel = "{model: account}"
	accountSync  = "{sync: accounts, model: account, every: 1h}"
	productModel = "{model: product, id: product_id}"
	productSync  = "{sync: products, model: product}"
	onTrial      = "{model: account, id: {trait: account_id}, where: {plan: trial}}"
	trialHook    = "{destination: hook, audience: trial, mode: trigger, url: 'https://hook.example'}"
)

func trialAudience(when, fields string) string {
	return "{audience: trial, when: " + when + ", " + fields + "}"
}

// modelSyncKind stands for the syncs, whose package is above this one.
func modelSyncKind() control.Kind {
	return control.Kind{Name: "sync", Parse: func(_ string, src []byte) (control.Spec, error) {
		var sync struct{ Model, Every, Text string }
		err := json.Unmarshal(src, &sync)
		interval, _ := time.ParseDuration(sync.Every) // 0 without one
		spec := control.Spec{JSON: src, Loads: &control.ModelLoad{Interval: func() time.Duration { return interval }}}
		if sync.Text != "" {
			spec.Loads.IsText = func(column string) bool { return column == sync.Text }
		}
		spec.Needs = append(spec.Needs, audience.ModelKey(sync.Model))
		return spec, err
	}}
}

func newModelRig(t *testing.T, stored ...string) *timingRig {
	t.Helper()
	r := newTimingRig(t, accountModel)
	r.Service = control.New(r.Conn(), control.Config{Kinds: control.Kinds{Resource(), ChannelResource(), modelSyncKind()}})
	r.store(stored...)
	return r
}

// refuses checks that a request is refused with a text, or accepted if that is empty.
func (r *timingRig) refuses(request *control.Request, want string) {
	r.t.Helper()
	request.DryRun = true
	_, err := r.Apply(r.t.Context(), control.Actor{}, request)
	if want == "" {
		testutil.Must(r.t, err)
	} else if control.CodeOf(err) == "" || !strings.Contains(err.Error(), want) {
		r.t.Errorf("got %v, want a refusal with %q", err, want)
	}
}

func deletion(refs ...string) *control.Request {
	request := new(control.Request)
	for _, ref := range refs {
		request.Delete = append(request.Delete, control.ParseRef(ref))
	}
	return request
}

func TestUnlimitedTriggerIsRefusedWhicheverSideChanges(t *testing.T) {
	t.Parallel()
	const unlimited = "nothing limits the entries into trial"
	r := newModelRig(t, accountSync, trialAudience(onTrial, ""), "{destination: hook, audience: trial, url: 'https://hook.example'}")
	r.refuses(r.dryRun(trialHook), unlimited)
	r.refuses(r.dryRun("{destination: all, mode: trigger, url: 'https://hook.example'}"), unlimited)
	r.refuses(r.dryRun(trialHook, trialAudience(onTrial, "status: shadow")), "")

	r.store(trialHook, trialAudience("{attribute: plans, exists: true}", ""), "{attribute: plans, value: {trait: plans}}")
	r.refuses(r.dryRun(trialAudience(onTrial, "")), unlimited)
	r.refuses(r.dryRun("{attribute: plans, value: {model: account, id: {trait: account_id}, columns: [plan]}}"), unlimited)

	r.store(trialAudience(onTrial, ""), "{audience: vip, "+vipRule+"}", "{cap: weekly, audiences: [trial, vip], max_entries: {count: 1, within: 7d}}")
	r.refuses(deletion("cap/weekly"), unlimited)
	r.refuses(deletion("cap/weekly", "destination/hook"), "")
}

func TestNegatedModelNeedsAHoldLongerThanItsSync(t *testing.T) {
	t.Parallel()
	negated := func(fields string) string { return trialAudience("{not: "+onTrial+"}", onlyOnce+", "+fields) }
	r := newModelRig(t, accountSync, negated("hold_for: 90m"), trialHook)
	r.refuses(r.dryRun(negated("hold_for: 1h")), "longer than the 1h between two runs of sync accounts, such as hold_for: 2h")
	r.refuses(r.dryRun("{sync: accounts, model: account, every: 24h}"), "such as hold_for: 2d")
	r.refuses(r.dryRun("{sync: accounts, model: account}"), "")
	r.refuses(r.dryRun("{sync: accounts, model: account}", negated("")), "longer than the time between two loads")
}

func TestExclusionCannotDependOnCurrentRows(t *testing.T) {
	t.Parallel()
	const refusal = "channel mail excludes blocked, which depends on the current rows of model account"
	r := newModelRig(t, accountSync, productModel, trialAudience(onTrial, ""), "{audience: blocked, when: {audience: trial}}")
	r.refuses(r.dryRun(channelWith("exclude: blocked")), refusal)
	r.store(channelWith("exclude: blocked"), trialAudience("{event: Refund, where: {product_id.brand: Acme}}", ""))
	r.refuses(r.dryRun(trialAudience(onTrial, "")), refusal)
}

func TestEditorCannotGiveAnExclusionsPathToAModel(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, productModel, channelWith("exclude: blocked"), "{audience: blocked, when: {event: Complaint, where: {ticket.name: spam}}}")
	editor := auth.WithPrincipal(t.Context(), auth.Principal{Scope: auth.Edit})
	for ids, want := range map[string]control.Code{"[product_id, sku]": "", "[product_id, ticket]": control.CodeForbidden} {
		plan, err := r.Apply(editor, control.Actor{}, r.dryRun("{model: product, id: "+ids+"}"))
		testutil.Must(t, err)
		if err := r.Authorize(editor, plan); control.CodeOf(err) != want {
			t.Errorf("id: %s: got %v, want the code %q", ids, err, want)
		}
	}
}

func TestCompleteFilesAreRefusedWithoutAnInstallation(t *testing.T) {
	t.Parallel()
	kinds := control.Kinds{Resource()}
	for fields, wantLine := range map[string]int{"": 3, onlyOnce: 0} {
		text := strings.Join([]string{accountModel, trialAudience(onTrial, fields), trialHook}, "\n---\n")
		documents, err := kinds.Parse(map[string][]byte{"a.yaml": []byte(text)})
		testutil.Must(t, err)
		line := 0
		if found := (audience.Diagnostics{}); errors.As(documents.CheckComplete(), &found) {
			line = found[0].Line
		}
		if line != wantLine {
			t.Errorf("%q: got a refusal in line %d, want %d", fields, line, wantLine)
		}
	}
}

// Two concurrent changes can each pass the check.
func TestStoredFaultBlocksNoOtherChange(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, accountSync, trialAudience(onTrial, onlyOnce), trialHook)
	_, err := control.New(r.Conn(), control.Config{}).Apply(t.Context(), control.Actor{}, &control.Request{Documents: r.dryRun(trialAudience(onTrial, "")).Documents})
	testutil.Must(t, err)
	r.refuses(r.dryRun(trialAudience(onTrial, "status: paused")), "")
	r.refuses(r.dryRun(strings.Replace(trialHook, "hook,", "second,", 1)), "destination second would send again")
}

func TestModelInUseKeepsItsSync(t *testing.T) {
	t.Parallel()
	const refusal = "sync products loads model product, which fans reads"
	fans := "{audience: fans, when: {event: Product Viewed, where: {product_id.brand: Acme}}}"
	r := newModelRig(t, productModel, productSync, fans)
	r.refuses(deletion("sync/products"), refusal)
	r.refuses(r.dryRun("{sync: products, model: account}"), refusal)
	r.refuses(deletion("sync/products", "fans"), "")
	for sync, want := range map[string]string{accountSync: refusal, "{sync: renamed, model: product}": ""} {
		pruning := r.dryRun(accountModel, productModel, fans, sync)
		pruning.Prune = true
		r.refuses(pruning, want)
	}
}

func TestKeptCampaignKeepsItsModelAndSync(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, productModel, productSync, channelWith(""), mailCampaign("fans", "when: {event: Product Viewed, where: {product_id.brand: Acme}}"))
	request := r.dryRun(accountModel, accountSync, "{audience: vip, "+vipRule+"}")
	request.Prune, request.KeepCampaigns = true, true
	plan, err := r.Apply(t.Context(), control.Actor{}, request)
	testutil.Must(t, err)
	if slices.ContainsFunc(plan.Items(), func(item control.Item) bool { return item.Change == control.Removed }) {
		t.Errorf("got the changes %v, want no removal", plan.Changes())
	}
}

func TestReviewNamesAModelWithoutASync(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, productModel)
	r.review(trialAudience(onTrial, ""), "trial reads model account, which no sync loads")
	r.review(trialAudience(onTrial, "") + "\n---\n" + accountSync)
	r.review("{audience: vip, " + vipRule + "}")
}

func TestReviewNamesMisspelledColumnsOnceTheModelIsLoaded(t *testing.T) {
	t.Parallel()
	const (
		fans    = "{audience: fans, when: {event: Product Viewed, where: {product_id.brnad: Acme}}}"
		missing = `model product has no column "brnad"`
	)
	r := newModelRig(t, productModel, productSync, fans)
	r.review(fans)
	table := new(model.Table).With([]model.Change{{ID: "boot", Row: `{"brand":"Acme"}`}})
	_, err := r.Conn().Definitions().StoreLoad(t.Context(), model.Load{Model: "product", Table: table, Columns: []string{"brand"}})
	testutil.Must(t, err)
	r.review(fans, missing)
	r.review(fans + "\n---\n{sync: products, model: product, every: 2h}")
	r.review("{audience: other, when: {event: Product Viewed, where: {product_id.brand: Acme}}}")

	_, stored, err := r.Conn().Definitions().Current(t.Context())
	testutil.Must(t, err)
	found, err := r.StoredWarnings(t.Context(), stored, nil, audience.SessionIdle)
	if err != nil || len(found) != 1 || found[0].Message != missing || found[0].File != "fans" {
		t.Errorf("doctor: got %v and %v, want %q in fans", found, err, missing)
	}
}

func TestReviewNamesTextThatAFormulaCalculatesWith(t *testing.T) {
	t.Parallel()
	const (
		doubled  = "{attribute: doubled, value: {formula: 'rows.map(r, r.price * 2.0)', with: {rows: {model: product, id: {trait: wish}, columns: [price]}}}}"
		textSync = "{sync: products, model: product, text: price}"
		isText   = `uses column "price" of model product as a number`
	)
	r := newModelRig(t, productModel, productSync, doubled)
	r.review(doubled)
	r.review(textSync, isText)
	r.store(textSync)
	r.review(doubled, isText)
	r.review("{audience: vip, " + vipRule + "}")
}

func TestReviewNamesWhatPagesLearnOfEveryRow(t *testing.T) {
	t.Parallel()
	const (
		viewed = "id: {last: product_id, of: Product Viewed, within: 1d}"
		cheap  = "{audience: a, when: {event: Product Viewed, where: {product_id.margin: {gt: 5}}}"
	)
	r := newModelRig(t, accountSync, productModel, productSync)
	expect := func(text string, want ...string) {
		t.Helper()
		plan, err := r.Apply(t.Context(), control.Actor{}, r.dryRun(text))
		testutil.Must(t, err)
		review, err := r.Review(t.Context(), plan)
		testutil.Must(t, err)
		var got []string
		for _, w := range review.Warnings {
			got = append(got, w.Message)
		}
		if !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	attribute := func(value string) string { return "{attribute: a, public: true, value: {" + value + "}}" }
	expect(attribute("model: product, "+viewed+", columns: [name], where: {margin: {gt: 5}}"), "can read name of every row", "whether its margin")
	expect(attribute("last: product_id.margin, of: Product Viewed, within: 1d"), "can read margin of every row")
	expect(attribute("model: account, id: {trait: account_id}, from_pages: true, columns: [plan]"), "can read plan of every row")
	expect(attribute("model: account, id: {trait: account_id}, columns: [plan]"))
	expect(attribute("model: account, " + viewed + ", columns: [plan]"))
	expect("{attribute: a, value: {model: product, " + viewed + ", columns: [margin]}}")
	expect(trialAudience(onTrial, ""))
	expect(cheap + ", public: false}")
	expect("{audience: a, " + vipRule + ", carry: {margin: {last: product_id.margin, of: Product Viewed, within: 1d}}}")
	expect(cheap+"}", "audience a is public, and a page can name any row of model product")

	r.store(cheap+"}", "{attribute: b, public: true, value: {model: product, id: {last: sku, of: Product Viewed, within: 1d}, columns: [cost]}}")
	expect(cheap + ", name: Renamed}")
	expect("{model: product, id: [product_id, sku]}", "can read cost of every row")
}

func TestAddressFromARowThatOnlyServersNameIsTrusted(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, accountSync)
	const hook = "\n---\n{destination: hook, audience: trial, mode: trigger, url: 'https://hook.example', map: {to: {formula: 'data.rows[0].email'}}, address: map.to}"
	const rows = "carry: {rows: {model: account, id: {trait: account_id}, columns: [email]"
	if review := r.review(trialAudience("{trait: vip, eq: true}", rows+"}}") + hook); len(review.Addresses) != 1 || review.Addresses[0].Untrusted {
		t.Errorf("got the addresses %+v, want one that is trusted", review.Addresses)
	}
}

func TestModelAndEntityShareAName(t *testing.T) {
	t.Parallel()
	r := newModelRig(t, "{entity: account, id: account_id, events: [Login]}")
	plan, err := r.Apply(t.Context(), control.Actor{}, deletion("model/account"))
	testutil.Must(t, err)
	want := []control.Item{{Kind: control.KindModel, Name: "account", Change: control.Removed, Version: 1}}
	if got := plan.Changes(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
