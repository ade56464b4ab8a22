package engine_test

import (
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// since returns what a watch of carts yields until it is synced, and the token after each change
// and after Synced.
func since(t *testing.T, n *enginetest.Node, token string) (news, tokens []string) {
	t.Helper()
	changes, err := n.WatchSince(t.Context(), "carts", kv.Pattern{}, token)
	require.NoError(t, err)
	for c, err := range changes {
		switch tokens = append(tokens, c.Token); {
		case err != nil, c.Mark == kv.Synced:
			require.NoError(t, err)
			return news, tokens
		case c.Mark != "":
			news = append(news, string(c.Mark))
		case c.Deleted:
			news = append(news, c.Entry.Key+" deleted")
		default:
			news = append(news, c.Entry.Key+"="+string(c.Entry.Value))
		}
	}
	return news, tokens
}

// resumes expects these changes since a token, in any order, and returns the next token.
func resumes(t *testing.T, n *enginetest.Node, token string, want ...string) string {
	t.Helper()
	news, tokens := since(t, n, token)
	require.ElementsMatch(t, want, news, "at %s", n.Name)
	return tokens[len(tokens)-1]
}

// stocked returns three nodes with the keys quiet and gone, and a token of a.
func stocked(t *testing.T) (*enginetest.Cluster, string) {
	t.Helper()
	c := open(t, "", "a", "b", "c")
	put(t, c.Node("a"), "carts", "quiet", "0")
	put(t, c.Node("a"), "carts", "gone", "0")
	return c, resumes(t, c.Node("a"), kv.SinceNow)
}

func TestEveryTokenResumesAtEveryNodeWithExactlyWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		for _, name := range c.Names() {
			put(t, c.Node(name), "carts", "shared", name)
			put(t, c.Node(name), "carts", name, "1")
		}
		remove(t, c.Node("b"), "gone")
		news, tokens := since(t, c.Node("b"), token)
		require.Equal(t, []string{"a=1", "b=1", "shared=c", "c=1", "gone deleted"}, news)
		for i := range news {
			for _, name := range c.Names() {
				resumes(t, c.Node(name), tokens[i], news[i+1:]...)
			}
		}
	})
}

// CreateTable can return in the middle of the step that makes the table's log resumable.
func TestTokenResumesIfTheWatchBeganBeforeTheStepHadSeenItsTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		n, release, created, token := c.Node("a"), make(chan struct{}), make(chan error, 1), make(chan string, 1)
		engine.HoldStep(n.Engine, release)
		synctest.Wait()
		go func() {
			_, err := n.CreateTable(t.Context(), "carts", kv.TableOptions{})
			created <- err
		}()
		synctest.Wait()
		go func() {
			defer close(token)
			if changes, err := n.WatchSince(t.Context(), "carts", kv.Pattern{}, kv.SinceNow); err == nil {
				changes(func(synced kv.Change, _ error) bool {
					token <- synced.Token
					return false
				})
			}
		}()
		synctest.Wait()
		close(release)
		require.NoError(t, <-created)
		first := <-token
		put(t, n, "carts", "anna", "1")
		resumes(t, n, first, "anna=1")
	})
}

func TestAHundredThousandChangedKeysResumeAfterTenMinutesWithoutAnyOther(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		keys := testsize.Pick(10_000, 100_000)
		c := open(t, "", "a", "b")
		put(t, c.Node("a"), "carts", "quiet", "0")
		token, began := resumes(t, c.Node("a"), kv.SinceNow), time.Now()
		putMany(t, c.Node("a"), keys, "1")
		remove(t, c.Node("a"), "k7")
		c.Crash("a")
		c.Pass(10*time.Minute - time.Since(began))
		news, _ := since(t, c.Node("b"), token)
		require.Len(t, news, keys)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(news))), keys)
		require.False(t, slices.Contains(news, "quiet=0"))
		require.Equal(t, "k7 deleted", news[len(news)-1])
	})
}

func TestATokenThatIsTooOldGetsAllEntriesMarkedAsSuch(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, old := stocked(t)
		put(t, c.Node("a"), "carts", "gone", "text") // a number would leave a tombstone, whose removal is a later change
		remove(t, c.Node("a"), "gone")
		last := resumes(t, c.Node("a"), old, "gone deleted")
		c.Pass(11 * time.Minute)
		news, tokens := since(t, c.Node("b"), old)
		require.Equal(t, []string{"reset", "quiet=0"}, news)
		resumes(t, c.Node("c"), tokens[1], news...) // it does not know yet that this was all
		resumes(t, c.Node("c"), tokens[2])
		resumes(t, c.Node("c"), last) // age alone does no harm
	})
}

func TestANodeThatHasJustJoinedAsksAnotherWhatWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		put(t, c.Node("a"), "carts", "gone", "text") // a number would leave a tombstone, whose removal is a later change
		remove(t, c.Node("a"), "gone")
		put(t, c.Node("a"), "carts", "new", "1")
		c.Pass(5 * time.Second)
		c.StartAll("d")
		news, tokens := since(t, c.Node("d"), token)
		require.Equal(t, []string{"gone deleted", "new=1"}, news)
		resumes(t, c.Node("b"), tokens[0], news...)
		resumes(t, c.Node("b"), tokens[1])
		c.Net().Cut([]string{"d"}, []string{"a", "b", "c"})
		resumes(t, c.Node("d"), token, "reset", "quiet=0", "new=1")
	})
}

func TestAWatcherThatHasSeenWhatDiedWithItsNodeGetsAllEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		isolate(c)
		put(t, c.Node("a"), "carts", "quiet", "lost")
		token = resumes(t, c.Node("a"), token, "quiet=lost")
		c.Crash("a")
		resumes(t, c.Node("b"), token, "reset", "quiet=0", "gone=0")
	})
}

func TestAWatchWaitsForWhatItsTokenHasSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		isolate(c)
		put(t, c.Node("a"), "carts", "left", "1")
		put(t, c.Node("b"), "carts", "right", "1")
		token = resumes(t, c.Node("a"), token, "left=1")
		c.Net().Heal()
		resumes(t, c.Node("b"), token, "right=1")
	})
}

func TestTokensSurviveIncarnationsAndDoNotGrowWithThem(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		remove(t, c.Node("c"), "gone")
		c.Restart("c")
		c.Pass(3 * time.Minute)
		require.NotEmpty(t, eventsOf(c, "b", engine.EventRetired))
		next := resumes(t, c.Node("b"), token, "gone deleted")
		require.Len(t, next, len(token))
		c.StartAll("d")
		resumes(t, c.Node("d"), next)
		resumes(t, c.Node("d"), token, "gone deleted")
	})
}

func TestConflictsComeAgainOnlyWhenTheirHandlerHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "union", "a", "b")
		c.Pass(time.Second) // b loads the handler in the background, and then announces all conflicts again
		put(t, c.Node("a"), "carts", "quiet", "0")
		fork(t, c.Node("a"), "k", "x", "y")
		token := resumes(t, c.Node("a"), kv.SinceStart, "reset", "quiet=0", "k=x,y")
		resumes(t, c.Node("b"), token)
		_, err := c.Node("a").Disable(t.Context(), "carts")
		require.NoError(t, err)
		resumes(t, c.Node("a"), resumes(t, c.Node("b"), token, "k=y"))
	})
}

func TestANewTableOfTheNameComesWholeAndAVisibleDeleteAgainAtItsEnd(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		a := c.Node("a")
		require.NoError(t, a.DropTable(t.Context(), "carts"))
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		put(t, a, "carts", "k", "1")
		token = resumes(t, a, token, "reset", "k=1")
		remove(t, a, "k")
		token = resumes(t, a, token, "k deleted")
		c.Pass(time.Minute)
		resumes(t, c.Node("c"), resumes(t, c.Node("b"), token, "k deleted"))
	})
}

func TestAWatchThatSelectsNothingKeepsItsTokenYoung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		changes, err := c.Node("a").WatchSince(t.Context(), "carts", kv.Pattern{Key: "quiet"}, token)
		require.NoError(t, err)
		next, stop := iter.Pull2(changes)
		defer stop()
		_, _, _ = next()
		remove(t, c.Node("b"), "gone")
		progress, _, _ := next()
		require.Equal(t, kv.Progressed, progress.Mark)
		resumes(t, c.Node("c"), progress.Token)
	})
}

func TestAMutationThatNobodyHasResetsNobody(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := stocked(t)
		c.Net().Cut([]string{"a"}, []string{"b", "c"})
		put(t, c.Node("a"), "carts", "k", "lost", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Net().Heal()
		c.Net().CutLink("b", "a")
		c.Net().CutLink("c", "a") // nobody can ask for it
		put(t, c.Node("a"), "carts", "k", "behind a gap", kv.WithAck(kv.AckLocal))
		c.Pass(100 * time.Millisecond)
		c.Crash("a")
		everywhere(t, c, "k", "behind a gap")
		token := resumes(t, c.Node("c"), resumes(t, c.Node("b"), kv.SinceNow))
		c.Pass(11 * time.Minute)
		remove(t, c.Node("b"), "gone")
		resumes(t, c.Node("b"), token, "gone deleted")
	})
}

func TestMoreKeysAreToldThanOneStepGathers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, token := stocked(t)
		putMany(t, c.Node("a"), 2500, "1")
		remove(t, c.Node("a"), "gone")
		c.Pass(5 * time.Second)
		c.StartAll("d")
		news, _ := since(t, c.Node("d"), token)
		require.Len(t, news, 2501)
		require.Equal(t, "gone deleted", news[2500])
	})
}
