package systemtest_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	boardRules = `{"/*/*/votes":"sum","/*/*/text":"prose"}`
	twoLanes   = `{"todo":[{"id":"a","due":"Mon","votes":3,"text":"milk"},{"id":"b","due":"Mon","votes":0,"text":""}],"doing":[],"done":[]}`
)

// colleagues are some users of one table.
type colleagues struct {
	t     *testing.T
	users map[string]tokenUser
	file  string
}

func newColleagues(t *testing.T) *colleagues {
	t.Helper()
	m := &colleagues{t: t, users: map[string]tokenUser{"root": newTokenUser("root", "admin")}}
	all := []tokenUser{m.users["root"]}
	for _, name := range []string{"anna", "ben", "carl", "dan"} {
		m.users[name] = newTokenUser(name, "write")
		all = append(all, m.users[name])
	}
	m.file = fileWith(t, usersText(all...))
	return m
}

func (m *colleagues) open(cfg kvnode.Config) *kvnode.Node {
	cfg.UsersFile = m.file
	return open(m.t, cfg)
}

func (m *colleagues) at(n *kvnode.Node, user string) *rest.Client {
	return m.users[user].at(m.t, n, "")
}

func (m *colleagues) createBoard(n *kvnode.Node, keys ...string) {
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, HandlerConfig: new(boardRules)}))
	for _, key := range keys {
		must(n.Put(m.t.Context(), "boards", []kv.KV{{Key: key, Value: []byte(twoLanes)}}))
	}
}

// form reads a key now. The function that it returns saves an edit of that later, given pairs of old and new text.
func (m *colleagues) form(n *kvnode.Node, user, key string) func(pairs ...string) {
	client := m.at(n, user)
	seen := must(client.Get(m.t.Context(), "boards", key))
	return func(pairs ...string) {
		if len(pairs) == 0 {
			must(client.Delete(m.t.Context(), "boards", []string{key}, rest.WithContext(seen.Context)))
			return
		}
		value := string(seen.Value)
		for pair := range slices.Chunk(pairs, 2) {
			require.Contains(m.t, value, pair[0])
			value = strings.Replace(value, pair[0], pair[1], 1)
		}
		seen = must(client.Save(m.t.Context(), "boards", seen, []byte(value)))
	}
}

// told returns what a user is told about a key, after a read has merged that.
func (m *colleagues) told(n *kvnode.Node, user, key string) (lines []string) {
	_, _ = n.Get(m.t.Context(), "boards", key) // it may be deleted
	describe := func(s kv.OverlapSide) string {
		switch {
		case s.Removed:
			return s.User + " removed"
		case s.MovedTo != nil:
			return s.User + " moved to " + string(s.MovedTo)
		}
		return s.User + " " + string(s.Value)
	}
	for _, r := range must(m.at(n, user).OverlapReports(m.t.Context(), kv.Person{})) {
		if r.Key == key {
			lines = append(lines, fmt.Sprintf("%s %s: %s < %s", r.Outcome, r.Place, describe(r.Loser), describe(r.Winner)))
		}
	}
	slices.Sort(lines)
	return lines
}

const cardA = `{"id":"a","due":"Mon","votes":3,"text":"milk"},`

func TestBothPeopleOfAnOverlapAreToldAndNobodyElse(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	m.createBoard(n, "field", "removal", "chain", "move", "document", "late", "typing", "own")

	// Carl's later edit has Anna's date in it, but he has not chosen that. Ben's new card shifts the indexes.
	ben := m.form(n, "ben", "field")
	m.form(n, "anna", "field")(`"Mon"`, `"Tue"`)
	m.form(n, "carl", "field")(`"votes":0`, `"votes":1`)
	ben(`"Mon"`, `"Fri"`, `"todo":[`, `"todo":[{"id":"new"},`)
	const due = ` ["todo",{"id":"a"},"due"]: anna "Tue" < ben "Fri"`
	require.Equal(t, []string{"lost" + due}, m.told(n, "anna", "field"))
	require.Equal(t, []string{"won" + due}, m.told(n, "ben", "field"))
	require.Empty(t, m.told(n, "carl", "field"))

	// Ben has seen Dan's vote, but neither Anna's nor Carl's.
	m.form(n, "dan", "removal")(`"votes":3`, `"votes":4`)
	ben = m.form(n, "ben", "removal")
	m.form(n, "anna", "removal")(`"votes":4`, `"votes":5`)
	m.form(n, "carl", "removal")(`"votes":5`, `"votes":6`)
	ben(strings.Replace(cardA, "3", "4", 1), "")
	for _, user := range []string{"anna", "carl"} {
		want := `lost ["todo",{"id":"a"}]: ` + user + ` {"id":"a","due":"Mon","votes":6,"text":"milk"} < ben removed`
		require.Equal(t, []string{want}, m.told(n, user, "removal"))
	}
	require.Empty(t, m.told(n, "dan", "removal"))
	require.Len(t, m.told(n, "ben", "removal"), 1)

	// Anna's two late edits make one report, from the base of the first.
	anna := m.form(n, "anna", "chain")
	m.form(n, "ben", "chain")(cardA, "")
	anna(`"votes":3`, `"votes":4`)
	anna("milk", "milk, eggs")
	require.Equal(t, []string{`lost ["todo",{"id":"a"}]: anna {"id":"a","due":"Mon","votes":4,"text":"milk, eggs"} < ben removed`}, m.told(n, "anna", "chain"))
	all := must(n.OverlapReports(m.t.Context(), kv.Person{User: "anna"}))
	require.JSONEq(t, strings.TrimSuffix(cardA, ","), string(all[len(all)-1].Base))

	card := strings.TrimSuffix(cardA, ",")
	ben = m.form(n, "ben", "move")
	m.form(n, "anna", "move")(cardA, "", `"doing":[`, `"doing":[`+card)
	m.form(n, "carl", "move")(`"votes":0`, `"votes":1`)
	ben(cardA, "", `"done":[`, `"done":[`+card)
	require.Equal(t, []string{`lost ["done",{"id":"a"}]: anna moved to ["doing",{"id":"a"}] < ben moved to ["done",{"id":"a"}]`}, m.told(n, "anna", "move"))
	require.Empty(t, m.told(n, "carl", "move"))

	ben = m.form(n, "ben", "document")
	m.form(n, "anna", "document")("milk", "tea")
	ben()
	require.Equal(t, []string{"lost []: anna " + strings.Replace(twoLanes, "milk", "tea", 1) + " < ben removed"}, m.told(n, "anna", "document"))

	// Anna's edit arrives when nothing is left of the key.
	anna = m.form(n, "anna", "late")
	m.form(n, "ben", "late")()
	anna("milk", "rum")
	must(n.Settle(m.t.Context(), "boards", "late"))
	anna("rum", "tea")
	late := " []: anna " + strings.Replace(twoLanes, "milk", "tea", 1) + " < ben removed"
	require.Equal(t, []string{"lost" + late}, m.told(n, "anna", "late"))
	require.Equal(t, []string{"won" + late}, m.told(n, "ben", "late"))

	ben = m.form(n, "ben", "typing")
	m.form(n, "anna", "typing")("milk", "silk")
	ben("milk", "mile")
	require.Empty(t, m.told(n, "anna", "typing"), "prose drops nothing")

	phone := m.form(n, "anna", "own")
	m.form(n, "anna", "own")(`"Mon"`, `"Tue"`)
	phone(`"Mon"`, `"Fri"`)
	require.Equal(t, []string{`lost ["todo",{"id":"a"},"due"]: anna "Tue" < anna "Fri"`}, m.told(n, "anna", "own"))
}

func TestEachOfTwoPeopleWhoHaveMadeTheSameChangeIsTold(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	card := strings.TrimSuffix(cardA, ",")
	date, move, removal := []string{`"Mon"`, `"Tue"`}, []string{cardA, "", `"done":[`, `"done":[` + card}, []string{cardA, ""}
	cases := map[string]struct{ same, ofBen []string }{
		"date and date": {date, []string{`"Mon"`, `"Fri"`}}, "date and removal": {date, removal}, "move and removal": {move, removal},
	}
	for key, c := range maps.Clone(cases) {
		cases["settled "+key] = c
	}
	m.createBoard(n, slices.Collect(maps.Keys(cases))...)
	for key, c := range cases {
		anna, ben, carl := m.form(n, "anna", key), m.form(n, "ben", key), m.form(n, "carl", key)
		anna(c.same...)
		carl(c.same...)
		if strings.HasPrefix(key, "settled") { // Dan's version replaces both of theirs
			m.form(n, "dan", key)(`"votes":0`, `"votes":1`)
		}
		ben(c.ofBen...)
		for _, user := range []string{"anna", "carl"} {
			told := m.told(n, user, key)
			require.Len(t, told, 1, "%s: %s", key, user)
			require.Regexp(t, "^lost .*: "+user+" .* < ben ", told[0])
		}
	}
}

func TestTwoDevicesThatMakeTheSameChangeInOneMillisecondAreBothTold(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	m.createBoard(n, "k")
	read, ben := must(m.at(n, "anna").Get(t.Context(), "boards", "k")), m.form(n, "ben", "k")
	tableID := idOfTable(t, m.at(n, "root"), "boards")
	made := time.Now().Add(5 * time.Millisecond)
	await(t, func() bool { return time.Since(made) > 5*time.Millisecond })
	users := []string{"anna", "carl"}
	for _, user := range users {
		pushEdit(t, m.at(n, user), tableID, read, func(w *push.Write) {
			w.Table, w.Value, w.EditTime = "boards", []byte(strings.Replace(twoLanes, `"Mon"`, `"Tue"`, 1)), made
		})
	}
	ben(`"Mon"`, `"Fri"`)
	for _, user := range users {
		require.Equal(t, []string{`lost ["todo",{"id":"a"},"due"]: ` + user + ` "Tue" < ben "Fri"`}, m.told(n, user, "k"))
	}
}

// Anna saves first, and Carl changes something else. Ben has read the document before both.
func TestTheLoserIsToldAlsoWhereNoFieldHasAStamp(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/*/*/votes":"sum","/text":"text"}`)}))
	const abc = `{"id":"a"},{"id":"b"},{"id":"c"},{"id":"d"},{"id":"e"}`
	for _, c := range []struct {
		name, member string
		anna, ben    []string
		want         string
	}{
		{"no IDs", `"g":[[1,2],[3,4]]`, []string{"3", "30"}, []string{"3", "31"}, `lost ["g",1,0]: anna 30 < ben 31`},
		{"a text", `"text":"one two"`, []string{"two", "2"}, []string{"two", "II"}, `lost ["text"]: anna "one 2" < ben "one II"`},
		{
			"a repeated ID", `"in":[{"id":1,"x":"p"},{"id":1,"x":"q"}]`,
			[]string{`"q"`, `"A"`},
			[]string{`"q"`, `"B"`},
			`lost ["in",1,"x"]: anna "A" < ben "B"`,
		},
		{
			"an order", `"in":[` + abc + `]`,
			[]string{`{"id":"c"},`, "", `]`, `,{"id":"c"}]`},
			[]string{`{"id":"c"},`, "", `[`, `[{"id":"c"},`},
			`lost ["in",{"id":"c"}]: anna {"id":"c"} < ben {"id":"c"}`,
		},
	} {
		must(n.Put(m.t.Context(), "boards", oneKey(c.name, `{"other":0,`+c.member+`}`)))
		ben := m.form(n, "ben", c.name)
		m.form(n, "anna", c.name)(c.anna...)
		m.form(n, "carl", c.name)(`"other":0`, `"other":1`)
		ben(c.ben...)
		require.Equal(t, []string{c.want}, m.told(n, "anna", c.name), c.name)
		require.Equal(t, []string{strings.Replace(c.want, "lost", "won", 1)}, m.told(n, "ben", c.name), c.name)
		require.Empty(t, m.told(n, "carl", c.name), c.name)
	}
}

func TestAllWhoseVotesARemovalDiscardsAreTold(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	m.createBoard(n, "chain", "late")
	lostCard := func(user, votes string) []string {
		return []string{`lost ["todo",{"id":"a"}]: ` + user + ` {"id":"a","due":"Mon","votes":` + votes + `,"text":"milk"} < ben removed`}
	}

	// Ben has voted too, before his removal.
	ben := m.form(n, "ben", "chain")
	m.form(n, "anna", "chain")(`"votes":3`, `"votes":4`)
	ben(`"votes":3`, `"votes":13`)
	ben(strings.Replace(cardA, "3", "13", 1), "")
	require.Equal(t, lostCard("anna", "14"), m.told(n, "anna", "chain"))
	require.Regexp(t, "^won", strings.Join(m.told(n, "ben", "chain"), "\n"))

	anna, ben, dan := m.form(n, "anna", "late"), m.form(n, "ben", "late"), m.form(n, "dan", "late")
	anna(`"votes":3`, `"votes":4`)
	ben(cardA, "")
	dan(`"votes":3`, `"votes":103`)
	require.Equal(t, lostCard("anna", "4"), m.told(n, "anna", "late"))
	require.Equal(t, lostCard("dan", "103"), m.told(n, "dan", "late"))

	// More sums than a document remembers the writers of.
	cards := make([]string, 100)
	for i := range cards {
		cards[i] = fmt.Sprintf(`{"id":%d,"votes":0}`, i)
	}
	all := strings.Join(cards, ",")
	must(n.Put(m.t.Context(), "boards", oneKey("many", `{"todo":[`+all+`]}`)))
	ben = m.form(n, "ben", "many")
	m.form(n, "anna", "many")(all, strings.ReplaceAll(all, `"votes":0`, `"votes":1`))
	ben(all, "")
	require.Len(t, m.told(n, "anna", "many"), len(cards))
}

const votedCardA = `{"id":"a","due":"Mon","votes":4,"text":"milk"},`

// voteAround lets Carl vote before Ben reads the key "k", and Anna and Dan after that.
func (m *colleagues) voteAround(n *kvnode.Node, read func()) {
	m.form(n, "carl", "k")(`"votes":3`, `"votes":4`)
	read()
	m.form(n, "anna", "k")(`"votes":4`, `"votes":5`)
	m.form(n, "dan", "k")(`"votes":5`, `"votes":6`)
}

func (m *colleagues) requireUnseenVotersTold(n *kvnode.Node) {
	require.Len(m.t, m.told(n, "anna", "k"), 1)
	require.Len(m.t, m.told(n, "dan", "k"), 1)
	require.Empty(m.t, m.told(n, "carl", "k"))
}

func TestAFormThatHasSavedBeforeTellsExactlyTheVotersThatItHasNotSeen(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]kv.TableOptions{
		"without a history": {Handler: "json-merge"},
		"of documents":      {Documents: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newColleagues(t)
			n := m.open(configWithDir(t, "a", t.TempDir()))
			o.HandlerConfig = new(boardRules)
			must(n.CreateTable(t.Context(), "boards", o))
			must(n.Put(t.Context(), "boards", oneKey("k", twoLanes)))
			var ben func(...string)
			m.voteAround(n, func() { ben = m.form(n, "ben", "k") })
			for _, lanes := range [][]string{{`"doing":[]`, `"doing":[1]`}, {`"done":[]`, `"done":[2]`}} {
				ben(lanes...)
				m.form(n, "root", "k")(`"text":"`, `"text":" `) // this replaces all versions, so their records are dropped
			}
			ben(votedCardA, "")
			m.requireUnseenVotersTold(n)
		})
	}
}

func (d *shopDevice) saveBoard(seen kv.Entry, old, text string) kv.Entry {
	require.Contains(d.t, string(seen.Value), old)
	return must(d.Save(d.t.Context(), "boards", seen, bytes.Replace(seen.Value, []byte(old), []byte(text), 1)))
}

func TestADevicesRemovalWithoutAContextTellsExactlyTheVotersThatItHasNotSeen(t *testing.T) {
	t.Parallel()
	for name, openForm := range map[string]func(d *shopDevice, read kv.Entry) kv.Entry{
		"a value that was replaced": func(d *shopDevice, read kv.Entry) kv.Entry {
			first := d.saveBoard(read, `"votes":0`, `"votes":1`)
			d.saveBoard(first, `"votes":1`, `"votes":2`)
			return first
		},
		"a merge of two saves": func(d *shopDevice, read kv.Entry) kv.Entry {
			d.saveBoard(read, `"doing":[]`, `"doing":[1]`)
			d.saveBoard(read, `"done":[]`, `"done":[2]`)
			return must(d.Get(t.Context(), "boards", "k"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newColleagues(t)
			n := m.createWith(boardRules, twoLanes)
			var d *shopDevice
			var form, fresh kv.Entry
			m.voteAround(n, func() {
				d = openDevice(t, n, kvnode.ReplicaConfig{FollowToken: m.users["ben"].token})
				d.disconnect()
				form = openForm(d, must(d.Get(t.Context(), "boards", "k")))
				require.NoError(t, d.deliverTo(n))
			})
			await(t, func() bool {
				fresh = must(d.Get(t.Context(), "boards", "k"))
				return bytes.Contains(fresh.Value, []byte(`"votes":6`))
			})
			d.saveBoard(fresh, `"text":""`, `"text":"another form"`)
			require.NoError(t, d.deliverTo(n))
			d.saveBoard(form, votedCardA, "")
			require.NoError(t, d.deliverTo(n))
			m.requireUnseenVotersTold(n)
		})
	}
}

func TestTheReportsOfAKeyExpireWithIt(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, TTL: "3s"}))
	must(n.Put(m.t.Context(), "boards", oneKey("k", twoLanes)))
	ben := m.form(n, "ben", "k")
	m.form(n, "anna", "k")(`"Mon"`, `"Tue"`)
	ben(`"Mon"`, `"Fri"`)
	await(t, func() bool { return errOf(n.Get(m.t.Context(), "boards", "k")) != nil })
	require.Empty(t, m.told(n, "anna", "k"))
}

func TestEachMoveOfARemovedCardIsReported(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	m.createBoard(n, "k")
	anna, card := m.form(n, "anna", "k"), strings.TrimSuffix(cardA, ",")
	m.form(n, "ben", "k")(cardA, "")
	anna(cardA, "", `"doing":[`, `"doing":[`+card)
	require.Equal(t, []string{`lost ["todo",{"id":"a"}]: anna moved to ["doing",{"id":"a"}] < ben removed`}, m.told(n, "anna", "k"))
	m.dismissAllOfAnna(n)
	anna(card, "", `"done":[`, `"done":[`+card)
	require.Equal(t, []string{`lost ["doing",{"id":"a"}]: anna moved to ["done",{"id":"a"}] < ben removed`}, m.told(n, "anna", "k"))
}

func TestARemovalIsReportedAlthoughAPartOfTheChangeHasLostBefore(t *testing.T) {
	t.Parallel()
	card := strings.TrimSuffix(cardA, ",")
	moveTo := func(lane, moved string) []string { return []string{cardA, "", lane + `":[`, lane + `":[` + moved} }
	voted := strings.Replace(card, "3", "4", 1)
	for name, c := range map[string]struct {
		ofAnna        [][]string
		ofBen, ofCarl []string
		lostBefore    string
	}{
		"a vote and a move in one save": {
			[][]string{moveTo("doing", voted)},
			moveTo("done", card),
			[]string{cardA, ""},
			`< ben moved to ["done",{"id":"a"}]`,
		},
		"a vote and then a move": {
			[][]string{{card, voted}, {voted + ",", "", `doing":[`, `doing":[` + voted}},
			moveTo("done", card),
			[]string{cardA, ""},
			`< ben moved to ["done",{"id":"a"}]`,
		},
		"two lines of a text": {
			[][]string{{"one", "eins", "three", "drei"}},
			[]string{"one", "un"},
			[]string{`"log":"one\ntwo\nthree\n",`, ""},
			`["log"]`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newColleagues(t)
			n := m.createWith(`{"/*/*/votes":"sum","/log":"text"}`, `{"log":"one\ntwo\nthree\n",`+twoLanes[1:])
			annasForm, bensForm, carlsForm := m.form(n, "anna", "k"), m.form(n, "ben", "k"), m.form(n, "carl", "k")
			for _, save := range c.ofAnna {
				annasForm(save...)
			}
			bensForm(c.ofBen...)
			require.Contains(t, strings.Join(m.told(n, "anna", "k"), ""), c.lostBefore)
			m.dismissAllOfAnna(n)

			carlsForm(c.ofCarl...)
			told := m.told(n, "anna", "k")
			require.Len(t, told, 1)
			require.Contains(t, told[0], "< carl removed")
		})
	}
}

// createWith creates the table boards with the key "k".
func (m *colleagues) createWith(rules, value string) *kvnode.Node {
	n := m.open(configWithDir(m.t, "a", m.t.TempDir()))
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, HandlerConfig: &rules}))
	must(n.Put(m.t.Context(), "boards", []kv.KV{{Key: "k", Value: []byte(value)}}))
	return n
}

func (m *colleagues) dismissAllOfAnna(n *kvnode.Node) {
	of := kv.Person{User: "anna"}
	require.NoError(m.t, n.DismissOverlapReports(m.t.Context(), of, must(n.OverlapReports(m.t.Context(), of))...))
}

func TestEachLossOfOneSaveIsReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rules, first          string
		ofAnna, ofBen, ofCarl []string
	}{
		"two lines of a text": {
			`{"/log":"lines"}`, `{"log":"one\ntwo\nthree\n"}`, []string{"one", "eins", "three", "drei"}, []string{"one", "un"}, []string{"three", "trois"},
		},
		"two elements that get one index": {
			`{}`, `{"at":[1,2,3,4,5,6,7]}`, []string{"4,5,6", "40,5,60"}, []string{"4", "44"}, []string{"1,2,", "", "6", "66"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newColleagues(t)
			n := m.createWith(c.rules, c.first)
			bensForm, carlsForm := m.form(n, "ben", "k"), m.form(n, "carl", "k")
			m.form(n, "anna", "k")(c.ofAnna...)
			bensForm(c.ofBen...)
			require.Len(t, m.told(n, "anna", "k"), 1)
			m.dismissAllOfAnna(n)
			carlsForm(c.ofCarl...)
			require.Contains(t, strings.Join(m.told(n, "anna", "k"), ""), "< carl")
		})
	}
}

func TestARemovalTakesThePlaceOfTheReportOfAMove(t *testing.T) {
	t.Parallel()
	m, card := newColleagues(t), strings.TrimSuffix(cardA, ",")
	n := m.createWith(boardRules, twoLanes)
	annasForm, carlsForm := m.form(n, "anna", "k"), m.form(n, "carl", "k")
	m.form(n, "ben", "k")(cardA, "", `done":[`, `done":[`+card)
	annasForm(cardA, "", `doing":[`, `doing":[`+card)
	require.Contains(t, m.told(n, "anna", "k")[0], "won")
	carlsForm(cardA, "")
	require.Equal(t, []string{`lost ["todo",{"id":"a"}]: anna moved to ["doing",{"id":"a"}] < carl removed`}, m.told(n, "anna", "k"))
}

func TestEachOfTwoFormsIsToldOfItsLossAgainstOneRemoval(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.createWith(boardRules, twoLanes)
	phone, laptop := m.form(n, "anna", "k"), m.form(n, "anna", "k")
	m.form(n, "ben", "k")(cardA, "")
	phone("milk", "oat milk")
	saved := time.Now()
	await(t, func() bool { return time.Since(saved) > time.Millisecond }) // reports order edits by their milliseconds
	laptop(`"votes":3`, `"votes":4`)
	told := strings.Join(m.told(n, "anna", "k"), "\n")
	require.Contains(t, told, "oat milk")
	require.Contains(t, told, `"votes":4`)
	m.dismissAllOfAnna(n)
	m.form(n, "carl", "k")(`"votes":0`, `"votes":1`)
	require.Empty(t, m.told(n, "anna", "k"))
}

func TestARestoreRefusesToGuessAmongEqualElements(t *testing.T) {
	t.Parallel()
	for ofBen, want := range map[string]string{"8": `{"at":[0,0,9,7]}`, "0": `{"at":[1,0,0,0,7]}`} {
		m := newColleagues(t)
		n := m.createWith(`{}`, `{"at":[0,0,5,7]}`)
		bensForm, anna := m.form(n, "ben", "k"), m.at(n, "anna")
		m.form(n, "anna", "k")("5", "9")
		bensForm("5", ofBen)
		require.Len(t, m.told(n, "anna", "k"), 1)
		if ofBen == "0" {
			m.form(n, "ben", "k")("[", "[1,")
		}
		_, err := anna.RestoreEdit(t.Context(), must(anna.OverlapReports(t.Context(), kv.Person{}))[0])
		require.Equal(t, ofBen == "0", errors.Is(err, kv.ErrConflict), err)
		require.JSONEq(t, want, string(must(n.Get(t.Context(), "boards", "k")).Value))
	}
}

func TestTheWritersOfATextAreToldOfTheLine(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Handler: "text-merge"}))
	must(n.Put(m.t.Context(), "boards", []kv.KV{{Key: "k", Value: []byte("one\ntwo\nthree\n")}}))
	ben := m.form(n, "ben", "k")
	m.form(n, "anna", "k")("two", "zwei")
	ben("two", "deux")
	require.Equal(t, []string{`lost [2]: anna "zwei\n" < ben "deux\n"`}, m.told(n, "anna", "k"))
}

func TestAReportReachesEveryNodeAndIsDismissedOnce(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	l := lab(t, func(cfg *kvnode.Config) { cfg.UsersFile, cfg.HTTP, cfg.DataDir = m.file, "127.0.0.1:0", t.TempDir() }, "a", "b", "c")
	a, b, c := l.Node("a"), l.Node("b"), l.Node("c")
	m.createBoard(a, "k")
	awaitConverged(t, a, b, c)

	// The overlap begins and ends while c is cut off.
	l.Cut([]string{"a", "b"}, []string{"c"})
	require.NoError(t, l.AwaitPeers(m.t.Context(), "a", 1))
	ben := m.form(a, "ben", "k")
	m.form(a, "anna", "k")(`"Mon"`, `"Tue"`)
	ben(`"Mon"`, `"Fri"`)
	m.form(a, "carl", "k")(`"votes":0`, `"votes":1`)
	l.Heal()
	await(t, func() bool { return len(m.told(c, "anna", "k")) == 1 })

	anna := m.at(c, "anna")
	require.NoError(t, anna.DismissOverlapReports(m.t.Context(), kv.Person{}, must(anna.OverlapReports(m.t.Context(), kv.Person{}))...))
	for _, n := range []*kvnode.Node{a, b, c} {
		await(t, func() bool { return len(m.told(n, "anna", "k")) == 0 && len(m.told(n, "ben", "k")) == 1 })
	}

	// A later overlap at the same place is news.
	ben = m.form(a, "ben", "k")
	m.form(a, "anna", "k")(`"Fri"`, `"Tue"`)
	ben(`"Fri"`, `"Sat"`)
	require.Equal(t, []string{`lost ["todo",{"id":"a"},"due"]: anna "Tue" < ben "Sat"`}, m.told(a, "anna", "k"))
}

func TestReportsSurviveARestartAndKeepToRightsAndErasures(t *testing.T) {
	t.Parallel()
	m, cfg := newColleagues(t), configWithDir(t, "a", t.TempDir())
	n := m.open(cfg)
	m.createBoard(n, "kept", "erased")
	for _, key := range []string{"kept", "erased"} {
		ben := m.form(n, "ben", key)
		m.form(n, "anna", key)(`"Mon"`, `"secret of `+key+`"`)
		ben(`"Mon"`, `"Fri"`)
		must(n.Settle(m.t.Context(), "boards", key))
	}
	closeNode(t, n)

	n = m.open(cfg)
	require.Len(t, m.told(n, "anna", "erased"), 1)
	require.ErrorIs(t, errOf(m.at(n, "carl").OverlapReports(m.t.Context(), kv.Person{User: "anna"})), access.ErrForbidden)
	require.ErrorIs(t, m.at(n, "carl").DismissOverlapReports(m.t.Context(), kv.Person{User: "anna"}), access.ErrForbidden)
	require.ErrorIs(t, m.at(n, "carl").DismissOverlapReports(m.t.Context(), kv.Person{}, kv.OverlapReport{ID: "erased", Order: 1}), kv.ErrBadToken)
	require.Len(t, must(m.at(n, "root").OverlapReports(m.t.Context(), kv.Person{User: "anna"})), 2)

	must(n.Erase(m.t.Context(), "boards", []string{"erased"}))
	require.Empty(t, m.told(n, "anna", "erased"))
	stored := func() string { return string(must(os.ReadFile(filepath.Join(cfg.DataDir, "reports", "rows")))) }
	await(t, func() bool { return !strings.Contains(stored(), "secret of erased") })
	require.Contains(t, stored(), "secret of kept")
	closeNode(t, n)

	anna := m.users["anna"]
	anna.line = strings.Replace(anna.line, "['*']", "[other]", 1)
	m.file = fileWith(t, usersText(m.users["root"], m.users["ben"], anna))
	n = m.open(cfg)
	require.Empty(t, m.told(n, "anna", "kept"), "she may no longer read the table")
	require.Len(t, m.told(n, "ben", "kept"), 1)
	require.NoError(t, n.DropTable(m.t.Context(), "boards"))
	require.Empty(t, must(n.OverlapReports(m.t.Context(), kv.Person{User: "ben"})))
}

func TestTheReportsOfATableInMemoryStayOffTheDisk(t *testing.T) {
	t.Parallel()
	m, cfg := newColleagues(t), configWithDir(t, "a", t.TempDir())
	n := m.open(cfg)
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, Storage: kv.InMemory}))
	must(n.Put(m.t.Context(), "boards", []kv.KV{{Key: "k", Value: []byte(twoLanes)}}))
	ben := m.form(n, "ben", "k")
	m.form(n, "anna", "k")(`"Mon"`, `"secret"`)
	ben(`"Mon"`, `"Fri"`)
	require.Len(t, m.told(n, "anna", "k"), 1)
	closeNode(t, n)
	require.NotContains(t, string(must(os.ReadFile(filepath.Join(cfg.DataDir, "reports", "rows")))), "secret")
}

// A backup has no reports, but its stamps name their writers. An edit from after the restore can still overlap with theirs.
func TestWhoeverLosesIsToldAlsoAfterARestore(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	must(n.CreateTable(m.t.Context(), "boards", kv.TableOptions{Documents: true, AcceptOldWrites: true}))
	must(n.Put(m.t.Context(), "boards", oneKey("k", twoLanes)))
	ben := m.form(n, "ben", "k")
	m.form(n, "anna", "k")(`"Mon"`, `"Tue"`)
	var backup bytes.Buffer
	require.NoError(t, n.Backup(m.t.Context(), &backup))
	require.NoError(t, n.DropTable(m.t.Context(), "boards"))
	must(n.Restore(m.t.Context(), bytes.NewReader(backup.Bytes())))
	ben(`"Mon"`, `"Fri"`)
	require.Equal(t, []string{`lost ["todo",{"id":"a"},"due"]: anna "Tue" < ben "Fri"`}, m.told(n, "anna", "k"))
}

func TestTheReportsOfEndUsersEndWithTheirMembershipOrAccount(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	require.NoError(t, n.DropTable(ctx, "stock"))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true}))
	space := app.share(n, "ben", "writer", "carl", "writer")
	anna := app.as("anna", n)
	for _, loser := range []string{"ben", "carl"} {
		key := space.Prefix + loser
		must(anna.Put(ctx, "stock", oneKey(key, `{"due":0}`)))
		seen := must(anna.Get(ctx, "stock", key))
		must(app.as(loser, n).Save(ctx, "stock", must(app.as(loser, n).Get(ctx, "stock", key)), []byte(`{"due":1}`)))
		must(anna.Save(ctx, "stock", seen, []byte(`{"due":2}`)))
		require.Equal(t, "app:anna", must(app.as(loser, n).OverlapReports(ctx, kv.Person{}))[0].Winner.User)
	}
	require.ErrorIs(t, errOf(anna.OverlapReports(ctx, kv.Person{User: "app:ben"})), access.ErrForbidden)

	require.NoError(t, anna.Spaces().Remove(ctx, space.ID, "app:ben"))
	require.Empty(t, must(app.as("ben", n).OverlapReports(ctx, kv.Person{})), "he may no longer read the key")

	must(app.as("carl", n).EraseUser(ctx, "me"))
	require.Empty(t, must(n.OverlapReports(ctx, kv.Person{User: "app:carl"})))
	won := must(anna.OverlapReports(ctx, kv.Person{}))
	require.Equal(t, []string{"app:ben", ""}, []string{won[0].Loser.User, won[1].Loser.User})
}

func TestADeviceWithoutAUserIsToldInGoAndOverHTTP(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "boards", kv.TableOptions{Documents: true}))
	must(n.Put(ctx, "boards", oneKey("k", twoLanes)))
	d, other := openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})
	d.disconnect()
	must(d.Put(ctx, "boards", oneKey("k", strings.Replace(twoLanes, "milk", "tea", 1))))
	must(n.Put(ctx, "boards", oneKey("k", strings.Replace(twoLanes, cardA, "", 1))))
	require.NoError(t, d.deliverTo(n))
	must(n.Get(ctx, "boards", "k"))

	reports := must(d.OverlapReports(ctx, kv.Person{}))
	require.Len(t, reports, 1)
	require.Equal(t, `lost ["todo",{"id":"a"}]`, fmt.Sprintf("%s %s", reports[0].Outcome, reports[0].Place))
	require.Equal(t, reports, must(d.client.OverlapReports(ctx, kv.Person{})))
	require.Empty(t, must(other.client.OverlapReports(ctx, kv.Person{})))
	require.NoError(t, d.client.DismissOverlapReports(ctx, kv.Person{}, reports...))
	require.Empty(t, must(n.OverlapReports(ctx, reports[0].Loser.Person)))
}
