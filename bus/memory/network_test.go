package memory_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
)

// open joins a node whose name is its ID, and opens the box "x" there with room for ten bytes.
func open(t *testing.T, n *memory.Network, id string, lost func()) *memory.Box {
	t.Helper()
	node := n.Join(id, id)
	t.Cleanup(node.Close)
	return node.Open("x", 10, lost)
}

// arrives asserts that want is the next frame.
func arrives(t *testing.T, b *memory.Box, want string) {
	t.Helper()
	got, ok := b.Next()
	require.True(t, ok)
	require.Equal(t, want, string(got))
}

func TestFramesArriveInOrderAfterTheirDelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memory.New(memory.Config{Faults: memory.Faults{Delay: time.Second, Jitter: time.Minute}})
		a, b := open(t, n, "a", t.FailNow), open(t, n, "b", t.FailNow)
		began := time.Now()
		require.True(t, a.Send("b", []byte("one")))
		require.True(t, a.SendAll([]byte("two")))
		require.True(t, a.Send("nobody", []byte("three")))
		arrives(t, b, "one")
		require.GreaterOrEqual(t, time.Since(began), time.Second)
		arrives(t, b, "two")
	})
}

func TestCutDropsFramesInFlightInOneDirection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memory.New(memory.Config{Faults: memory.Faults{Delay: time.Second}})
		a, b := open(t, n, "a", t.FailNow), open(t, n, "b", t.FailNow)
		a.SendAll([]byte("lost"))
		b.SendAll([]byte("passes"))
		n.CutLink("a", "b")
		heard := make(chan string, 1)
		go func() {
			frame, _ := b.Next()
			heard <- string(frame)
		}()
		arrives(t, a, "passes")
		synctest.Wait()
		n.Heal()
		a.SendAll([]byte("healed"))
		require.Equal(t, "healed", <-heard)
	})
}

func TestBoxWithoutRoomSaysWhatItLoses(t *testing.T) {
	t.Parallel()
	n := memory.New(memory.Config{})
	lost := 0
	a, b := open(t, n, "a", t.FailNow), open(t, n, "b", func() { lost++ })
	for _, frame := range []string{"123456", "7890ab", "cdef"} {
		a.SendAll([]byte(frame))
	}
	require.Equal(t, 1, lost)
	arrives(t, b, "123456")
	arrives(t, b, "cdef")
}

func TestClosedNodeNeitherSendsNorHears(t *testing.T) {
	t.Parallel()
	n := memory.New(memory.Config{})
	node := n.Join("a", "a")
	box := node.Open("x", 10, t.FailNow)
	node.Close()
	node.Close()
	require.False(t, box.SendAll([]byte("x")))
	require.False(t, box.Send("a", []byte("x")))
	_, ok := box.Next()
	require.False(t, ok)
}

func TestANodeThatClosesLeavesItsSuccessorOnTheNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memory.New(memory.Config{})
		a, old := open(t, n, "a", t.FailNow), n.Join("b", "b")
		b := open(t, n, "b", t.FailNow)
		old.Close()
		require.True(t, a.Send("b", []byte("hello")))
		arrives(t, b, "hello")
	})
}
