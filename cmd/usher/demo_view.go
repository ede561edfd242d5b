package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/demo"
)

// The terminal view stays readable at any rate. Each audience has a fixed place with its latest entry and
// exit. The feed below them adds at most one transition per feedPause.
const (
	refresh   = 200 * time.Millisecond
	feedPause = 400 * time.Millisecond
	barWidth  = 20
)

// demoPages are the URLs of the demo's web pages.
type demoPages struct{ shop, console string }

// showDemo plays the demo in the terminal view until it ends or the user quits.
func showDemo(ctx context.Context, term *terminal, d *demo.Demo, length time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	m := &demoModel{
		tally: d.Tally, nodes: d.Nodes, length: length, pages: demoPages{d.ShopURL, d.ConsoleURL},
		cancel: cancel, width: 100, height: 40, style: newStyle(true),
	}
	// The command handles signals, so the view must not.
	program := tea.NewProgram(m, tea.WithInput(term.in), tea.WithOutput(term.out), tea.WithoutSignalHandler())
	played := make(chan error, 1)
	go func() {
		played <- d.Play(ctx, length, func(t usher.Transition) { program.Send(t) })
		program.Quit()
	}()
	_, viewErr := program.Run()
	cancel(errViewClosed)
	if err := <-played; !errors.Is(err, errViewClosed) {
		return errors.Join(viewErr, err)
	}
	return viewErr
}

var errViewClosed = errors.New("the view was closed")

type demoModel struct {
	tally         *demo.Tally
	nodes         func() int
	length        time.Duration
	pages         demoPages
	cancel        context.CancelCauseFunc
	width, height int
	feed          []usher.Transition // oldest first
	fed           time.Time
	style         style
}

type refreshMsg struct{}

func refreshLater() tea.Cmd {
	return tea.Tick(refresh, func(time.Time) tea.Msg { return refreshMsg{} })
}

// Init starts the refresh timer, and requests the terminal's background colour.
func (m *demoModel) Init() tea.Cmd { return tea.Batch(refreshLater(), tea.RequestBackgroundColor) }

// Update handles one message.
func (m *demoModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case refreshMsg:
		return m, refreshLater()
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.BackgroundColorMsg:
		m.style = newStyle(msg.IsDark())
	case usher.Transition:
		m.take(msg)
	case tea.KeyPressMsg:
		switch msg.String() {
		case "ctrl+c":
			m.cancel(&interruption{os.Interrupt})
			return m, tea.Quit
		case "q", "esc":
			return m, tea.Quit
		}
	}
	return m, nil
}

func (m *demoModel) take(t usher.Transition) {
	if now := time.Now(); now.Sub(m.fed) >= feedPause {
		m.fed = now
		m.feed = append(m.feed, t)
	}
	if len(m.feed) > m.height {
		m.feed = m.feed[len(m.feed)-m.height:]
	}
}

// View draws the whole screen.
func (m *demoModel) View() tea.View {
	view := tea.NewView(m.screen())
	view.AltScreen = true
	return view
}

func (m *demoModel) screen() string {
	lines := m.header()
	rows := m.tally.Rows()
	most := 1
	for _, r := range rows {
		most = max(most, r.Members)
	}
	for _, r := range rows {
		lines = append(lines, m.audience(r, most)...)
	}
	lines = append(lines, m.style.faint.Render("latest"))
	room := max(0, m.height-len(lines))
	for _, t := range m.feed[max(0, len(m.feed)-room):] {
		lines = append(lines, m.feedLine(t))
	}
	cut := lipgloss.NewStyle().MaxWidth(m.width)
	for i := range lines {
		lines[i] = cut.Render(lines[i])
	}
	return strings.Join(lines[:min(len(lines), m.height)], "\n")
}

// header has the addresses, because a small screen shows only its first lines.
func (m *demoModel) header() []string {
	f := m.tally.Figures()
	rate := 0.0
	if s := f.Elapsed.Seconds(); s > 0 {
		rate = float64(f.Events) / s
	}
	return []string{
		m.style.title.Render("usher demo") + fmt.Sprintf("  %v of %v   %s   %.0f events/s   %s   q quits",
			f.Elapsed.Truncate(time.Second), m.length, count(m.nodes(), "node"), rate, count(f.Transitions, "transition")),
		m.style.title.Render("shop: "+m.pages.shop) + "   console: " + m.pages.console,
		fmt.Sprintf("event to transition: p50 %s, p99 %s   time-based exits within %s",
			shortDuration(f.P50), shortDuration(f.P99), shortDuration(f.Late99)),
		"",
	}
}

// audience draws one audience: its size, its description, and its latest entry and exit.
func (m *demoModel) audience(r demo.Row, most int) []string {
	filled := r.Members * barWidth / most
	bar := strings.Repeat("█", filled) + strings.Repeat("░", barWidth-filled)
	head := fmt.Sprintf("%s %s %3d   %d in, %d out", m.style.name.Render(fmt.Sprintf("%-*s", audienceWidth, r.Key)),
		m.style.bar.Render(bar), r.Members, r.Entered, r.Exited)
	lines := []string{head, "  " + m.style.faint.Render(r.Description)}
	for _, last := range []usher.Transition{r.LastEntered, r.LastExited} {
		line := ""
		if last.Type != "" {
			line = "  " + m.sentence(last)
		}
		lines = append(lines, line)
	}
	return append(lines, "")
}

func (m *demoModel) feedLine(t usher.Transition) string {
	return fmt.Sprintf("  %s %-*s %s", t.At.Local().Format("15:04:05"), audienceWidth, t.Audience, m.sentence(t))
}

// sentence describes a transition: its direction, user and reason.
func (m *demoModel) sentence(t usher.Transition) string {
	verb, look := "▲ entered", m.style.entered
	if t.Type == usher.Exited {
		verb, look = "▼ left   ", m.style.exited
	}
	text := fmt.Sprintf("%s %-17s %-16s", look.Render(verb), oneLine(string(t.Key)), oneLine(formatCause(t)))
	if why := formatReasonsBriefly(t); why != "" {
		text += m.style.faint.Render("  " + oneLine(why))
	}
	return text
}

// style holds the colours for a light or a dark terminal.
type style struct{ title, name, bar, entered, exited, faint lipgloss.Style }

func newStyle(dark bool) style {
	choose := lipgloss.LightDark(dark)
	colored := func(light, dark string) lipgloss.Style {
		return lipgloss.NewStyle().Foreground(choose(lipgloss.Color(light), lipgloss.Color(dark)))
	}
	return style{
		title:   lipgloss.NewStyle().Bold(true),
		name:    colored("25", "81").Bold(true),
		bar:     colored("31", "38"),
		entered: colored("28", "78"),
		exited:  colored("130", "215"),
		faint:   lipgloss.NewStyle().Faint(true),
	}
}
