package reports_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

// edit is a person's value for a due date, at a time in seconds.
type edit struct {
	user, value string
	second      int64
}

// rowsOf returns the rows of the loser and the winner.
func rowsOf(key string, loser, winner edit) []reports.Row {
	c := overlap.Contest{Pointer: "/due", Place: overlap.Path{{Name: "due"}}, Name: "due", Base: []byte(`"Mon"`), Winner: 1}
	var writers [][]reports.Writer
	for _, e := range []edit{loser, winner} {
		c.Sides = append(c.Sides, overlap.Side{Value: []byte(`"` + e.value + `"`), HasChanged: true})
		writers = append(writers, []reports.Writer{{User: e.user, Time: time.Unix(e.second, 0)}})
	}
	return reports.RowsOf(reports.Source{Table: "t", Key: []byte(key), Conflict: "c"}, time.Unix(winner.second, 0), &c, writers)
}

func shownTo(s *reports.Store, user string) (lines []string) {
	for _, row := range s.Of(kv.Person{User: user}) {
		r := row.Public()
		lines = append(lines, fmt.Sprintf("%s %s: %s %s < %s %s", r.Key, r.Outcome, r.Loser.User, r.Loser.Value, r.Winner.User, r.Winner.Value))
	}
	return lines
}

func dismissAll(s *reports.Store, user string) {
	for _, row := range s.Of(kv.Person{User: user}) {
		s.Dismiss(kv.Person{User: user}, row.ID, row.Order, time.UnixMilli(row.Found))
	}
}

func TestAnOverlapIsShownOnceHoweverOftenItIsFound(t *testing.T) {
	t.Parallel()
	s, anna, ben := reports.Open(reports.Config{}), edit{"anna", "Tue", 10}, edit{"ben", "Fri", 20}
	s.Add(rowsOf("k", anna, ben)...)
	version := s.Version()
	s.Add(rowsOf("k", anna, ben)...)
	require.Equal(t, version, s.Version(), "or the members would pass it on for ever")
	require.Equal(t, []string{`k lost: anna "Tue" < ben "Fri"`}, shownTo(s, "anna"))
	require.Equal(t, []string{`k won: anna "Tue" < ben "Fri"`}, shownTo(s, "ben"))

	dismissAll(s, "anna")
	dismissAll(s, "ben")
	s.Add(rowsOf("k", anna, ben)...)
	s.Add(rowsOf("k", edit{"anna", "Tue", 11}, ben)...) // another attempt at her save
	require.Empty(t, shownTo(s, "anna"))
	require.Empty(t, shownTo(s, "ben"))

	s.Add(rowsOf("k", ben, edit{"carl", "Sat", 30})...)
	require.Equal(t, []string{`k lost: ben "Fri" < carl "Sat"`}, shownTo(s, "ben"), "the loss of a change that had won is news")
}

// lostToRemoval returns Anna's row for an edit of a card that Ben has removed.
func lostToRemoval(base, value string, second int64) reports.Row {
	c := overlap.Contest{Name: "card", Base: []byte(base), Winner: 1, Sides: []overlap.Side{{Value: []byte(value), HasChanged: true}, {HasChanged: true}}}
	writers := [][]reports.Writer{{{User: "anna", Time: time.Unix(second, 0)}}, {{User: "ben", Time: time.Unix(5, 0)}}}
	return reports.RowsOf(reports.Source{Table: "t", Key: []byte("k")}, time.Unix(30, 0), &c, writers)[0]
}

func TestAnEarlierEditOfAnotherDeviceIsShownOnceAfterADismissal(t *testing.T) {
	t.Parallel()
	phone, laptop, laptopAgain := lostToRemoval("0", "1", 10), lostToRemoval("0", "2", 20), lostToRemoval("2", "3", 25)
	s := reports.Open(reports.Config{})
	for _, step := range []struct {
		found []reports.Row
		shown []string
	}{
		{[]reports.Row{laptop}, []string{"k lost: anna 2 < ben null"}},
		{[]reports.Row{phone, laptop}, []string{"k lost: anna 1 < ben null"}},
		{[]reports.Row{phone, laptop, laptopAgain}, []string{"k lost: anna 3 < ben null"}},
		{[]reports.Row{phone, laptop, laptopAgain}, nil},
		{[]reports.Row{phone, lostToRemoval("0", "4", 22), laptopAgain}, []string{"k lost: anna 4 < ben null"}},
	} {
		s.Add(step.found...)
		s.Add(step.found...)
		require.Equal(t, step.shown, shownTo(s, "anna"))
		dismissAll(s, "anna")
	}
}

func TestADismissalAtAnotherMemberCoversOnlyTheEditsOfItsReport(t *testing.T) {
	t.Parallel()
	first := lostToRemoval("0", "1", 10)
	for _, c := range []struct {
		dismissed []reports.Row
		shown     []string
	}{
		{[]reports.Row{lostToRemoval("0", "2", 20)}, []string{"k lost: anna 1 < ben null"}},
		{[]reports.Row{first, lostToRemoval("0", "2", 20)}, nil},
		{[]reports.Row{first, lostToRemoval("1", "2", 20)}, nil},
	} {
		a, b := &member{number: 0, store: reports.Open(reports.Config{})}, &member{number: 1, store: reports.Open(reports.Config{})}
		a.store.Add(first)
		b.store.Add(c.dismissed...)
		dismissAll(b.store, "anna")
		for round := range int64(5) {
			exchange([]*member{a, b}, time.Unix(100*round+100, 0), 0, rand.New(rand.NewPCG(1, 1)))
		}
		require.Equal(t, c.shown, shownTo(a.store, "anna"))
		require.Equal(t, c.shown, shownTo(b.store, "anna"))
	}
}

func TestEachDeviceHasOneReportOfItsEditsInWhateverOrderTheyArrive(t *testing.T) {
	t.Parallel()
	var phone []reports.Row
	for i := range 40 {
		phone = append(phone, lostToRemoval(strconv.Itoa(i), strconv.Itoa(i+1), int64(10+2*i)))
	}
	for _, second := range []int64{9, 41, 99} {
		for at := range len(phone) + 1 {
			found := slices.Insert(slices.Clone(phone), at, lostToRemoval("0", "-1", second))
			s := reports.Open(reports.Config{})
			s.Add(found...)
			s.Add(found...)
			require.ElementsMatch(t, []string{"k lost: anna 40 < ben null", "k lost: anna -1 < ben null"}, shownTo(s, "anna"), "%d, %d", second, at)
			for _, row := range s.Of(kv.Person{User: "anna"}) {
				require.Equal(t, "0", string(row.Report.Base))
			}
		}
	}
}

func TestTheWinnerIsShownTheLatestEditThatHasLost(t *testing.T) {
	t.Parallel()
	ben := edit{"ben", "Fri", 20}
	first, second := rowsOf("k", edit{"anna", "Tue", 10}, ben), rowsOf("k", edit{"anna", "Wed", 11}, ben)
	for _, rows := range [][]reports.Row{slices.Concat(first, second), slices.Concat(second, first)} {
		s := reports.Open(reports.Config{})
		s.Add(rows...)
		require.Equal(t, []string{`k won: anna "Wed" < ben "Fri"`}, shownTo(s, "ben"))
	}
}

func TestADismissalMayArriveBeforeItsReport(t *testing.T) {
	t.Parallel()
	s, rows := reports.Open(reports.Config{}), rowsOf("k", edit{"anna", "Tue", 10}, edit{"ben", "Fri", 20})
	s.Dismiss(kv.Person{User: "anna"}, rows[0].ID, rows[0].Order, time.Unix(21, 0))
	s.Add(rows...)
	require.Empty(t, shownTo(s, "anna"))
	require.Len(t, shownTo(s, "ben"), 1)
}

func TestAnErasedUserHasNoRowsAndIsNotNamed(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "rows")
	s, rows := reports.Open(reports.Config{Path: path}), rowsOf("k", edit{"anna", "Tue", 10}, edit{"ben", "Fri", 20})
	s.Add(rows...)
	s.Flush()
	s.Erase("anna", time.Unix(25, 0))
	s.Add(rows...) // from a member that was down
	s.Flush()
	require.Empty(t, shownTo(s, "anna"))
	require.Equal(t, []string{`k won:  "Tue" < ben "Fri"`}, shownTo(s, "ben"))
	stored, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotContains(t, string(stored), "anna")

	s.Add(rowsOf("k", edit{"anna", "Wed", 30}, edit{"ben", "Sat", 40})...)
	require.Equal(t, []string{`k lost: anna "Wed" < ben "Sat"`}, shownTo(s, "anna"), "she has signed up again")
}

func TestRowsExpire(t *testing.T) {
	t.Parallel()
	s := reports.Open(reports.Config{})
	s.Add(rowsOf("old", edit{"anna", "Tue", 10}, edit{"ben", "Fri", 20})...)
	s.Add(rowsOf("new", edit{"anna", "Tue", 10}, edit{"ben", "Fri", 40})...)
	s.Sweep(time.Unix(30, 0), func(*reports.Row) bool { return false })
	require.Equal(t, []string{`new lost: anna "Tue" < ben "Fri"`}, shownTo(s, "anna"), "the age counts from the merge, not from her edit")
	s.Sweep(time.Unix(50, 0), func(*reports.Row) bool { return false })
	require.Zero(t, s.Bytes())
}

func TestOnePersonsRowsEvictOnlyHerOwn(t *testing.T) {
	t.Parallel()
	for limit, bound := range map[*memlimit.Limit]int64{nil: 4<<20 + 2000, memlimit.New(64 << 20): 1 << 20} {
		path := filepath.Join(t.TempDir(), "rows")
		s := reports.Open(reports.Config{Path: path, Memory: limit})
		s.Add(rowsOf("k", edit{"anna", "Tue", 1}, edit{"ben", "Fri", 2})...)
		for i := range int64(1200) {
			s.Add(rowsOf(fmt.Sprint("k", i), edit{"eve", strings.Repeat("x", 10_000), 10 + i}, edit{"", "y", 11 + i})...)
			s.Flush()
			require.LessOrEqual(t, s.Bytes(), bound)
		}
		require.Len(t, shownTo(s, "anna"), 1)
		newest := slices.MaxFunc(s.Of(kv.Person{User: "eve"}), func(a, b reports.Row) int { return int(a.Order - b.Order) })
		require.Equal(t, "k1199", newest.Public().Key)
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Less(t, info.Size(), 2*bound+2<<20)
	}
}

func TestADismissalOutlastsLargerReports(t *testing.T) {
	t.Parallel()
	s, first := reports.Open(reports.Config{}), rowsOf("k", edit{"anna", "Tue", 1}, edit{"ben", "Fri", 2})
	s.Add(first...)
	dismissAll(s, "anna")
	for i := range int64(30) {
		s.Add(rowsOf(fmt.Sprint("k", i), edit{"anna", strings.Repeat("x", 200_000), 10 + i}, edit{"", "y", 11 + i})...)
	}
	dismissAll(s, "anna")
	s.Add(first...)
	require.Empty(t, shownTo(s, "anna"))
}

func TestRemovedAndDismissedValuesLeaveTheFile(t *testing.T) {
	t.Parallel()
	path, now := filepath.Join(t.TempDir(), "rows"), time.Unix(5, 0)
	s := reports.Open(reports.Config{Path: path})
	sweep := func(goneKey string) string {
		s.Flush()
		s.Sweep(now, func(r *reports.Row) bool { return string(r.Report.Key) == goneKey })
		s.Flush()
		stored, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(stored)
	}
	const later = 200_000
	s.Add(rowsOf("dropped", edit{"anna", "first secret", later}, edit{"", "y", later + 1})...)
	s.Add(rowsOf("dismissed", edit{"ben", "second secret", later}, edit{"", "y", later + 1})...)
	require.Contains(t, sweep(""), "first secret")
	require.NotContains(t, sweep("dropped"), "first secret")
	dismissAll(s, "ben")
	now = now.Add(25 * time.Hour)
	require.NotContains(t, sweep(""), "second secret")
}

func TestAValueAboveTheBoundIsLeftOut(t *testing.T) {
	t.Parallel()
	r := rowsOf("k", edit{"anna", strings.Repeat("x", 256<<10), 1}, edit{"ben", "Fri", 2})[0].Public()
	require.True(t, r.Cut)
	require.Nil(t, r.Loser.Value)
	require.False(t, r.Loser.Removed)
}

func TestTheStoredSampleOpensUpToAnyDamage(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/rows-1")
	require.NoError(t, err)
	openCopy := func(data []byte) (*reports.Store, string) {
		path := filepath.Join(t.TempDir(), "rows")
		require.NoError(t, os.WriteFile(path, data, 0o600))
		return reports.Open(reports.Config{Path: path}), path
	}
	s, _ := openCopy(sample)
	require.Equal(t, []string{`k lost: anna "Tue" < ben "Fri"`}, shownTo(s, "anna"))
	s.Add(rowsOf("k", edit{"anna", "Tue", 10}, edit{"ben", "Fri", 20})...)
	require.Empty(t, shownTo(s, "ben"), "he has dismissed his")

	// A crash has left a part of Ben's dismissal. The next row must not be appended to that.
	s, path := openCopy(sample[:len(sample)-3])
	require.Len(t, shownTo(s, "ben"), 1)
	s.Add(rowsOf("later", edit{"anna", "Tue", 30}, edit{"ben", "Fri", 40})...)
	s.Flush()
	require.Len(t, shownTo(reports.Open(reports.Config{Path: path}), "anna"), 2)
}

// member is a node of a simulated cluster. Each of its incarnations has another number.
type member struct {
	number int
	store  *reports.Store
	sender reports.Sender[int]
}

// exchange sends each member's due pages. It loses a share of the pages and the confirmations, and returns their number.
func exchange(members []*member, now time.Time, loss float64, random *rand.Rand) (numPages int) {
	for _, from := range members {
		var others []int
		for _, m := range members {
			if m != from {
				others = append(others, m.number)
			}
		}
		for _, page := range from.sender.Due(from.store, others, now) {
			numPages++
			if random.Float64() < loss {
				continue
			}
			members[page.To%len(members)].store.Add(page.Rows...)
			if random.Float64() >= loss {
				from.sender.Confirm(page.To, page.Last)
			}
		}
	}
	return numPages
}

func TestMembersAgreeDespiteLostPagesAndDisks(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		random, now, all := rand.New(rand.NewPCG(seed, 0)), time.Unix(1000, 0), reports.Open(reports.Config{})
		members := make([]*member, 3)
		for i := range members {
			members[i] = &member{number: i, store: reports.Open(reports.Config{})}
		}
		for step := range int64(200) {
			m := members[random.IntN(len(members))]
			switch shown := m.store.Of(kv.Person{User: "anna"}); {
			case step%5 == 0 && len(shown) > 0:
				r := shown[random.IntN(len(shown))]
				m.store.Dismiss(kv.Person{User: "anna"}, r.ID, r.Order, now)
				all.Dismiss(kv.Person{User: "anna"}, r.ID, r.Order, now)
			default:
				second := random.Int64N(100)
				value := fmt.Sprint(second, strings.Repeat("x", 8000)) // a store then has several pages
				rows := rowsOf(fmt.Sprint("k", random.IntN(20)), edit{"anna", value, second}, edit{"ben", "Fri", second + 1})
				m.store.Add(rows...)
				all.Add(rows...)
			}
			now = now.Add(time.Second)
			exchange(members, now, 0.4, random)
		}
		settle := func() {
			for rounds := 0; ; rounds++ {
				require.Less(t, rounds, 100, "seed %d: the members never stop sending", seed)
				if now = now.Add(time.Minute); exchange(members, now, 0, random) == 0 {
					return
				}
			}
		}
		settle()
		*members[0] = member{number: len(members), store: reports.Open(reports.Config{})}
		settle()
		for _, m := range members {
			require.NotEmpty(t, shownTo(all, "anna"))
			require.ElementsMatch(t, shownTo(all, "anna"), shownTo(m.store, "anna"), "seed %d", seed)
			require.ElementsMatch(t, shownTo(all, "ben"), shownTo(m.store, "ben"), "seed %d", seed)
		}
	}
}
