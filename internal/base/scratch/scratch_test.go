package scratch_test

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/scratch"
)

func filesIn(dir string) []string {
	names, _ := filepath.Glob(filepath.Join(dir, "*"))
	return names
}

func TestFreedPlacesAreClearedAndUsedAgain(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		folder, random := scratch.New(scratch.Config{Dir: dir}), rand.New(rand.NewPCG(1, 2))
		f := folder.NewFile()
		var places [64]scratch.Place
		var values [64][]byte
		var end, peak int64
		free := func(i int) {
			read, err := f.Read(places[i])
			require.NoError(t, err)
			require.Equal(t, values[i], read)
			f.Free(places[i])
			require.NoError(t, f.ClearFreed())
			read, err = f.Read(places[i])
			require.NoError(t, err)
			require.Equal(t, make([]byte, len(read)), read)
		}
		for round := range 1000 {
			i := random.IntN(len(places))
			if values[i] != nil {
				free(i)
			}
			var err error
			values[i] = bytes.Repeat([]byte{byte(1 + round%255)}, 1+random.IntN(10_000))
			places[i], err = f.Write(values[i])
			require.NoError(t, err)
			end = max(end, places[i].Offset)
			peak = max(peak, folder.Bytes())
		}
		require.Less(t, end, peak*3/2)
		for i := range places {
			free(i)
		}
		require.Zero(t, folder.Bytes())
	}
}

func TestWritesStopAtTheReserveBetweenMeasurements(t *testing.T) {
	room := int64(2048)
	f := scratch.New(scratch.Config{Room: func() int64 { return room }}).NewFile()
	for _, want := range []error{nil, nil, scratch.ErrNoRoom} {
		_, err := f.Write(make([]byte, 1024))
		require.ErrorIs(t, err, want)
	}
	room = 1024
	_, err := f.Write(make([]byte, 1024))
	require.NoError(t, err)
}

func TestAnUnreachableFileIsRemoved(t *testing.T) {
	dir := t.TempDir()
	folder := scratch.New(scratch.Config{Dir: dir})
	f := folder.NewFile()
	_, err := f.Write([]byte("value"))
	require.NoError(t, err)
	require.Len(t, filesIn(dir), 1)
	runtime.KeepAlive(f)
	require.Eventually(t, func() bool {
		runtime.GC()
		return len(filesIn(dir)) == 0 && folder.Bytes() == 0
	}, time.Minute, time.Millisecond)
}
