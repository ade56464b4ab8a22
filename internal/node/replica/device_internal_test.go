package replica

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/node/datadir"
)

func TestAdviceForAnUnwritableDirectoryKeepsThePendingWrites(t *testing.T) {
	t.Parallel()
	for cause, advice := range map[error]string{
		disk.ErrFull: "free 32 MiB",
		fmt.Errorf("%w: %w", disk.ErrFailed, syscall.ENOSPC): "free 32 MiB",
		fs.ErrPermission: "make it writable",
		syscall.EROFS:    "make it writable",
	} {
		err := explainOpenError("shop", cause)
		require.ErrorIs(t, err, datadir.ErrUnwritable)
		require.ErrorIs(t, err, cause)
		require.ErrorContains(t, err, advice)
		require.NotContains(t, err.Error(), "choose another")
	}
}
