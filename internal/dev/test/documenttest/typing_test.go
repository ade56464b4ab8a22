package documenttest_test

import (
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/examples"
)

//nolint:gochecknoglobals // flags
var (
	tracesDir = flag.String("traces", "", "a folder of *.json.gz files with concurrent editing traces; docs/internals/contributing.md describes them")
	nodeURLs  = flag.String("nodes", "", "the URLs of two nodes, separated by a comma, which have a table for each rule of text-merge")
)

// A trace is a recording of people who type in one text. The positions of a transaction's patches refer to the text
// after its parents.
type trace struct {
	EndContent string
	NumAgents  int
	Txns       []struct {
		Parents []int
		Agent   int
		Patches [][]any
	}
}

// A keystroke is a person's nth. Its time counts those of all people, from 1.
type keystroke struct{ agent, n, time int }

// A typed character stays in the recording when it is deleted.
type typed struct {
	char    rune
	by      keystroke
	deletes []keystroke
}

// A recording has every character that was ever typed, in the order of the text.
type recording struct {
	chars      []*typed
	keystrokes int
}

func (c *typed) isShown(includes func(keystroke) bool) bool {
	return includes(c.by) && !slices.ContainsFunc(c.deletes, includes)
}

// text returns the text after some keystrokes.
func (r *recording) text(includes func(keystroke) bool) string {
	var out strings.Builder
	for _, c := range r.chars {
		if c.isShown(includes) {
			out.WriteRune(c.char)
		}
	}
	return out.String()
}

// apply applies a patch of a person who has seen so many keystrokes of everyone.
func (r *recording) apply(agent int, seen []int, position, deleted int, inserted string) {
	isSeen := func(k keystroke) bool { return k.n <= seen[k.agent] }
	next := func() keystroke {
		seen[agent]++
		r.keystrokes++
		return keystroke{agent, seen[agent], r.keystrokes}
	}
	at := 0
	for ; position > 0; at++ {
		if r.chars[at].isShown(isSeen) {
			position--
		}
	}
	for i := at; deleted > 0; i++ {
		if c := r.chars[i]; c.isShown(isSeen) {
			c.deletes, deleted = append(c.deletes, next()), deleted-1
		}
	}
	var added []*typed
	for _, char := range inserted {
		added = append(added, &typed{char: char, by: next()})
	}
	r.chars = slices.Insert(r.chars, at, added...)
}

func readRecording(t *testing.T, path string) *recording {
	t.Helper()
	file, err := os.Open(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	unpacked, err := gzip.NewReader(file)
	require.NoError(t, err)
	var tr trace
	require.NoError(t, json.NewDecoder(unpacked).Decode(&tr))
	r, after := &recording{}, make([][]int, len(tr.Txns))
	for i, txn := range tr.Txns {
		after[i] = make([]int, tr.NumAgents)
		for _, parent := range txn.Parents {
			for agent, n := range after[parent] {
				after[i][agent] = max(after[i][agent], n)
			}
		}
		for _, patch := range txn.Patches {
			position, _ := patch[0].(float64)
			deleted, _ := patch[1].(float64)
			inserted, _ := patch[2].(string)
			r.apply(txn.Agent, after[i], int(position), int(deleted), inserted)
		}
	}
	require.Equal(t, tr.EndContent, r.text(func(keystroke) bool { return true }))
	return r
}

// A textMerger merges versions, oldest first, under a rule.
type textMerger func(rule, base string, versions []string) string

// typingScore counts characters. Those of the true text that a result lacks are lost, and any further ones are doubled.
type typingScore struct{ merges, exact, lost, doubled int }

// replay lets everyone save after each interval of keystrokes, and continue from the true text.
func (r *recording) replay(interval int, rule string, merged textMerger) (score typingScore) {
	for start := 0; start < r.keystrokes; start += interval {
		base := r.text(func(k keystroke) bool { return k.time <= start })
		var versions []string
		isSaved := map[keystroke]bool{} // not the deletion of what someone else has typed since the last save
		for _, c := range r.chars {
			for _, d := range c.deletes {
				isSaved[d] = c.by.time <= start || c.by.agent == d.agent
			}
		}
		includes := func(k keystroke) bool {
			saved, isDelete := isSaved[k]
			return k.time <= start || k.time <= start+interval && (saved || !isDelete)
		}
		for agent := range 3 {
			if own := r.text(func(k keystroke) bool { return k.time <= start || k.agent == agent && includes(k) }); own != base {
				versions = append(versions, own)
			}
		}
		if start/interval%2 == 1 {
			slices.Reverse(versions)
		}
		if len(versions) > 1 {
			score.add(r.text(includes), merged(rule, base, versions))
		}
	}
	return score
}

func (s *typingScore) add(want, got string) {
	if s.merges++; want == got {
		s.exact++
		return
	}
	surplus := map[rune]int{}
	for _, char := range got {
		surplus[char]++
	}
	for _, char := range want {
		surplus[char]--
	}
	for _, n := range surplus {
		s.doubled, s.lost = s.doubled+max(n, 0), s.lost+max(-n, 0)
	}
}

func mergeInModule(t *testing.T) textMerger {
	t.Helper()
	m := load(t, examples.TextMerge())
	return func(rule, base string, versions []string) string {
		return string(merge(t, m, withConfig(conflict(base, versions...), `{"":"`+rule+`"}`)).Value)
	}
}

// request sends a request to a node, and returns the body and the header of its answer.
func request(t *testing.T, method, url, body string, header http.Header) (string, http.Header) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	req.Header = header
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, http.StatusMultipleChoices, "%s", answer)
	return string(answer), resp.Header
}

// mergeAtNodes writes each version at another node, with the context of the base.
func mergeAtNodes(t *testing.T, nodes []string) textMerger {
	t.Helper()
	return func(rule, base string, versions []string) string {
		path := fmt.Sprintf("/v1/tables/%s/keys/%d", rule, time.Now().UnixNano())
		request(t, http.MethodPut, nodes[0]+path+"?ack=all", base, http.Header{})
		_, read := request(t, http.MethodGet, nodes[0]+path, "", http.Header{})
		for i, version := range versions {
			request(t, http.MethodPut, nodes[i%2]+path+"?ack=all", version, http.Header{"Kvnode-Context": read["Kvnode-Context"]})
		}
		value, _ := request(t, http.MethodGet, nodes[1]+path, "", http.Header{})
		return value
	}
}

func TestRealTyping(t *testing.T) {
	if *tracesDir == "" {
		t.Skip("needs -traces; see make typing")
	}
	merged := mergeInModule(t)
	if *nodeURLs != "" {
		merged = mergeAtNodes(t, strings.Split(*nodeURLs, ","))
	}
	files, err := filepath.Glob(filepath.Join(*tracesDir, "*.json.gz"))
	require.NoError(t, err)
	require.NotEmpty(t, files, "%s has no *.json.gz", *tracesDir)
	for _, file := range files {
		r := readRecording(t, file)
		for _, interval := range []int{30, 300} {
			scores := map[string]typingScore{}
			for _, rule := range []string{"lines", "text", "prose"} {
				scores[rule] = r.replay(interval, rule, merged)
				t.Logf("%s, %d characters, a save every %d keystrokes, %s: %+v", filepath.Base(file), len(r.chars), interval, rule, scores[rule])
			}
			require.Zero(t, scores["prose"].lost+scores["prose"].doubled)
			require.LessOrEqual(t, 2*scores["text"].lost, scores["lines"].lost)
		}
	}
}
