package documenttest_test

// Two people each type a new line at the same place, with a save for each key. The model has the parts that decide
// whether their letters are shuffled: the handler, an editor that withholds a new line until its first word ends, and a
// device that folds its waiting saves over the copy. Times are in milliseconds.

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/examples"
)

// withholdingPause is the pause after which the editor saves an unfinished first word.
const withholdingPause = 1000

// A meeting has the text at a node, and the events that are still to happen.
type meeting struct {
	merge   func(base, older, newer string) string
	oneWay  int
	folds   bool
	text    string
	typists []*typist
	now     int
	events  []event
}

type event struct {
	at  int
	run func()
}

// A typist has a text area, and a device with at most one write in flight.
type typist struct {
	*meeting

	shown      string
	caret      int
	keys       int
	isWithheld bool
	// saved is an edit of base, which is the last value that was sent or taken from the copy.
	copy, base, saved string
	isSending         bool
}

func (m *meeting) after(delay int, run func()) {
	m.events = append(m.events, event{m.now + delay, run})
	slices.SortStableFunc(m.events, func(a, b event) int { return a.at - b.at })
}

// join adds a person who presses Enter within 300 ms, and types 4 to 12 keys a second. One in ten stops to think after Enter.
func (m *meeting) join(r *rand.Rand, caret int, line string) {
	p := &typist{meeting: m, shown: m.text, caret: caret, copy: m.text, base: m.text, saved: m.text}
	m.typists = append(m.typists, p)
	at := r.IntN(300)
	for _, key := range "\n" + line {
		m.after(at, func() { p.press(key) })
		at += 80 + r.IntN(170)
		if key == '\n' && r.IntN(10) == 0 {
			at += r.IntN(2 * withholdingPause)
		}
	}
}

func (m *meeting) run() {
	for len(m.events) > 0 {
		next := m.events[0]
		m.events = m.events[1:]
		m.now = next.at
		next.run()
	}
}

func (p *typist) press(key rune) {
	p.shown = p.shown[:p.caret] + string(key) + p.shown[p.caret:]
	p.caret++
	p.keys++
	p.isWithheld = key == '\n' || p.isWithheld && key != ' '
	if !p.isWithheld {
		p.save()
		return
	}
	keys := p.keys
	p.after(withholdingPause, func() {
		if p.keys == keys {
			p.save()
		}
	})
}

func (p *typist) save() {
	p.isWithheld = false
	p.saved = p.shown
	p.sync()
}

// sync shows the copy and sends the waiting saves, once the copy has the previous write.
func (p *typist) sync() {
	if p.isSending {
		return
	}
	if mayShowCopy := p.folds || p.saved == p.base; mayShowCopy && !p.isWithheld {
		p.saved = p.merge(p.base, p.copy, p.saved)
		p.base = p.copy
		p.show(p.saved)
	}
	if base, value := p.base, p.saved; value != base {
		p.isSending = true
		p.base = value
		p.after(p.oneWay, func() { p.apply(p, base, value) })
	}
}

func (m *meeting) apply(writer *typist, base, value string) {
	text := m.merge(base, m.text, value)
	m.text = text
	for _, p := range m.typists {
		m.after(m.oneWay, func() {
			p.copy = text
			p.isSending = p.isSending && p != writer
			p.sync()
		})
	}
}

// show puts the caret at the end of the first line that equals its own. If someone else has typed in that line, the
// caret stays at its end.
func (p *typist) show(text string) {
	start := strings.LastIndex(p.shown[:p.caret], "\n")
	line, rest := p.shown[start:p.caret], text[start:]+"\n"
	if at := strings.Index(rest, line+"\n"); at >= 0 {
		p.caret += at
	} else {
		p.caret = start + 1 + strings.Index(rest[1:], "\n")
	}
	p.shown = text
}

// twoTasks returns lines of four to seven words. About one pair in fourteen begins with the same word.
func twoTasks(r *rand.Rand) (lines [2]string) {
	verbs := strings.Fields("book bring buy call cancel check send sell set sign ask answer I invite")
	words := strings.Fields("the the a our to for on room offer Monday Carla team them 10 new notes again!")
	for i := range lines {
		lines[i] = verbs[r.IntN(len(verbs))]
		for range 3 + r.IntN(4) {
			lines[i] += " " + words[r.IntN(len(words))]
		}
	}
	return lines
}

func TestOf300PairsOfNewLinesAtLeast97PercentStayWhole(t *testing.T) {
	module := load(t, examples.TextMerge())
	mergeProse := func(base, older, newer string) string {
		return string(merge(t, module, withConfig(conflict(base, older, newer), prose)).Value)
	}
	const above, pairs = "Monday\n\nNotes:", 300
	for name, link := range map[string]meeting{
		"150 ms":                 {oneWay: 75, folds: true},
		"600 ms":                 {oneWay: 300, folds: true},
		"150 ms without folding": {oneWay: 75},
		"600 ms without folding": {oneWay: 300},
	} {
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 2))
			var shuffled []string
			for i := range pairs {
				below := []string{"", "\n", "\nbook a table\n", "\n\nNext week:\n"}[i%4]
				m, lines := link, twoTasks(r)
				m.merge, m.text = mergeProse, above+below
				m.join(r, len(above), lines[0])
				m.join(r, len(above), lines[1])
				m.run()
				inOrder := func(first, second string) string { return above + "\n" + first + "\n" + second + below }
				if m.text != inOrder(lines[0], lines[1]) && m.text != inOrder(lines[1], lines[0]) {
					shuffled = append(shuffled, m.text)
				}
			}
			t.Logf("%d of %d pairs are whole", pairs-len(shuffled), pairs)
			require.LessOrEqual(t, len(shuffled), pairs*3/100, "%q", shuffled)
		})
	}
}
