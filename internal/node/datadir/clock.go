package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/steady"
)

func (d *Dir) clockFile() string { return filepath.Join(d.cfg.Path, "clock.json") }

// LoadClock returns what the previous process knew of the time. It must precede Open, which changes the store's folder.
func (d *Dir) LoadClock() steady.State {
	if d.cfg.Path == "" {
		return steady.State{}
	}
	var saved steady.State
	if b, err := os.ReadFile(d.clockFile()); err == nil && json.Unmarshal(b, &saved) == nil {
		return saved
	}
	// The file is damaged, or the process was of an earlier release. It ran at least until it last created a file.
	if info, err := os.Stat(filepath.Join(d.cfg.Path, dirlayout.Store)); err == nil {
		return steady.State{Time: info.ModTime().UnixMilli()}
	}
	return steady.State{}
}

// SaveClock replaces atomically what LoadClock reads. It must follow Open, and does nothing for a node without a store.
func (d *Dir) SaveClock(s steady.State) error {
	if d.storePath == "" {
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("encode the clock: %w", err)
	}
	return durable.WriteFile(d.clockFile(), append(b, '\n'))
}
