package readshare_test

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/readshare"
)

// view counts its references.
type view struct{ refs atomic.Int32 }

func (v *view) Share() *view { v.refs.Add(1); return v }

func (v *view) Close() { v.refs.Add(-1) }

// read gets a view and closes it. It calls meanwhile during the request, if there is one.
func read(ctx context.Context, source string, meanwhile func()) *view {
	v, _ := readshare.Get(ctx, source, func() (*view, error) {
		meanwhile()
		return new(view).Share(), nil
	})
	v.Close()
	return v
}

func wait() { <-time.After(time.Millisecond) }

func newBatch() (context.Context, *readshare.Batch) {
	b := new(readshare.Batch)
	return readshare.NewContext(context.Background(), b), b
}

func TestReadsOfOneSourceShareAViewUntilTheReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := newBatch()
		first := read(ctx, "a", wait)
		require.Zero(t, read(ctx, "b", wait).refs.Load())
		require.Same(t, first, read(ctx, "a", wait))
		require.EqualValues(t, 1, first.refs.Load())
		require.EqualValues(t, 1, b.NumViews())
		b.Reset()
		require.Zero(t, first.refs.Load())
		require.NotSame(t, first, read(ctx, "a", wait))
	})
}

func TestViewThatWasRequestedBeforeAResetIsNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := newBatch()
		require.Zero(t, read(ctx, "a", b.Reset).refs.Load())
	})
}

func TestErrorIsNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _ := newBatch()
		_, err := readshare.Get(ctx, "a", func() (*view, error) { return nil, io.EOF })
		require.ErrorIs(t, err, io.EOF)
		require.EqualValues(t, 1, read(ctx, "a", wait).refs.Load())
	})
}

func TestStalledBatchReleasesItsView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _ := newBatch()
		v := read(ctx, "a", wait)
		require.EqualValues(t, 1, v.refs.Load())
		<-time.After(100 * time.Millisecond)
		synctest.Wait()
		require.Zero(t, v.refs.Load())
	})
}
