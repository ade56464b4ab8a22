package device

// A device downloads the handlers that it needs as soon as its tables name them, because it needs them when it is
// offline. Without one it only shows an approximate merge, so a failure holds up nothing but AwaitPending.

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const (
	moduleCheckInterval = time.Second
	// maxModulePause is long, because a proxy that does not allow the download gives the same answer each time.
	maxModulePause = time.Hour
	moduleTimeout  = 10 * time.Minute
)

var errOtherModule = errors.New("the downloaded module is not the one that the table runs")

// ModuleStore keeps the modules of a device's handlers, by their SHA-256 in hex.
type ModuleStore interface {
	// HasModule reports whether a module is stored.
	HasModule(sha string) bool
	// SaveModule stores a module, and deletes those that are not in use.
	SaveModule(sha string, module []byte, inUse []string) error
}

// failedDownload says when to ask for a module again.
type failedDownload struct {
	core  follower.Core
	at    time.Duration
	pause time.Duration
}

func (d *Device) runModuleDownloads(ctx context.Context) {
	failures := map[string]failedDownload{}
	for wait.Sleep(ctx, moduleCheckInterval) {
		s := d.follower.Snapshot()
		if s.Core == (follower.Core{}) {
			continue
		}
		for _, t := range s.Tables() {
			if d.cfg.NeedsModule(t.Access) && !d.cfg.Modules.HasModule(t.Access.HandlerSHA256) {
				d.maybeDownloadModule(ctx, s, t, failures)
			}
		}
	}
}

func (d *Device) maybeDownloadModule(ctx context.Context, s *follower.Snapshot, t feed.Table, failures map[string]failedDownload) {
	sha := t.Access.HandlerSHA256
	last, hasFailed := failures[sha]
	// A device that is seldom connected must not miss its chance, so a new connection ends the pause.
	if isPaused := last.core == s.Core && d.running.Elapsed() < last.at+last.pause; isPaused {
		return
	}
	err := d.downloadModule(ctx, d.transport, s, sha)
	if err == nil || ctx.Err() != nil {
		delete(failures, sha)
		return
	}
	if !hasFailed && d.cfg.OnNoModule != nil {
		d.cfg.OnNoModule(t, err)
	}
	pause := wait.NextPause(last.pause, moduleCheckInterval, maxModulePause)
	failures[sha] = failedDownload{core: s.Core, at: d.running.Elapsed(), pause: pause}
}

// awaitModules downloads the plugins with rules that are missing, since the device may go offline next.
func (d *Device) awaitModules(ctx context.Context) error {
	d.mu.Lock()
	transport := d.transport
	d.mu.Unlock()
	s := d.follower.Snapshot()
	for _, t := range s.Tables() {
		if d.cfg.Modules == nil || !feed.FullAccessOf(t.Access).HandlerHasRules {
			continue
		}
		if err := d.downloadModule(ctx, transport, s, t.Access.HandlerSHA256); err != nil {
			return reword.As(fmt.Sprintf("not ready: the writes are delivered, but the device cannot download the plugin of table %s: %v", t.Name, err), kv.ErrNotReady)
		}
	}
	return nil
}

// downloadModule does nothing if the module is stored.
func (d *Device) downloadModule(ctx context.Context, transport Transport, s *follower.Snapshot, sha string) error {
	endTurn, err := d.downloading.Take(ctx, "") // storing one module deletes the files of others
	if err != nil {
		return err
	}
	defer endTurn()
	if d.cfg.Modules.HasModule(sha) {
		return nil
	}
	if err := d.cfg.Queue.CheckRoom(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, moduleTimeout)
	defer cancel()
	module, err := transport.Module(ctx, s.Core.Addr, sha)
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(module); hex.EncodeToString(sum[:]) != sha {
		return errOtherModule
	}
	var inUse []string
	for _, t := range s.Tables() {
		inUse = append(inUse, t.Access.HandlerSHA256)
	}
	return d.cfg.Modules.SaveModule(sha, module, inUse)
}
