// Package outcomes prints the observable results of handler calls: the verdict or trap, and the
// fuel. Hosts of all architectures and releases must agree on them.
package outcomes

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/dev/plugintest/generated"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	crowded = 40 // handlers of generated.Crowded
	inputs  = 3  // for each generated handler
)

// rare returns the seeds of two more handlers. wazero's amd64 compiler miscompiles a copysign in
// the first and a conversion in the second.
func rare() []uint64 { return []uint64{118, 949} }

// Printer writes a line for each call.
type Printer struct {
	Host *plugins.Host
	Out  io.Writer
}

// Generated runs the handlers that are generated to expose compiler bugs.
func (p Printer) Generated(ctx context.Context) error {
	for i, code := range generated.Pairs() {
		if err := p.generated(ctx, fmt.Sprint("pairs ", i), code); err != nil {
			return err
		}
	}
	seeds := rare()
	for seed := range uint64(crowded) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		if err := p.generated(ctx, fmt.Sprint("crowded ", seed), generated.Crowded(seed)); err != nil {
			return err
		}
	}
	return nil
}

func (p Printer) generated(ctx context.Context, name string, module []byte) error {
	var cases []fixture.Case
	for input := range uint64(inputs) {
		cases = append(cases, fixture.New(fmt.Sprint("input ", input), plugins.Input{
			Key: []byte("k"), Versions: []plugins.Version{{Value: generated.Input(input), Time: 1, Origin: 1}, {Time: 2, Origin: 2}},
		}))
	}
	return p.run(ctx, name, module, cases)
}

// Examples runs the committed examples in a folder on their fixtures, except those written in Go.
func (p Printer) Examples(ctx context.Context, folder string) error {
	files, err := filepath.Glob(filepath.Join(folder, "*", "fixtures.json"))
	if err != nil || len(files) == 0 {
		return errors.Join(fmt.Errorf("no examples in %s", folder), err)
	}
	for _, file := range files {
		name := filepath.Base(filepath.Dir(file))
		if name == "cart" || name == "document" || name == "transfer" { // in Go: an emulator compiles each for ten seconds and more
			continue
		}
		module, err := examples.Read(os.DirFS(folder), name)
		if err != nil {
			return err
		}
		cases, err := fixture.ReadFile(file)
		if err != nil {
			return err
		}
		if err := p.run(ctx, name, module, cases); err != nil {
			return err
		}
	}
	return nil
}

func (p Printer) run(ctx context.Context, name string, module []byte, cases []fixture.Case) error {
	m, err := p.Host.Load(ctx, module, plugins.Limits{})
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, c := range cases {
		outcome, err := outcomeOf(ctx, m, c)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", name, c.Name, err)
		}
		if _, err := fmt.Fprintf(p.Out, "%s: %s: %s\n", name, c.Name, outcome); err != nil {
			return err
		}
	}
	return m.Close(ctx)
}

// outcomeOf describes the result of a case. For functions, whose fixtures check the answers, it has
// the highest fuel of any call and what differed.
func outcomeOf(ctx context.Context, m *plugins.Module, c fixture.Case) (string, error) {
	if c.Sequence == nil {
		return call(ctx, m, c.Input())
	}
	results, err := fixture.Run(ctx, m, []fixture.Case{c})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("passed %t %q, fuel %d", results[0].Passed, results[0].Trap+results[0].Difference, results[0].Fuel), nil
}

func call(ctx context.Context, m *plugins.Module, in plugins.Input) (string, error) {
	v, err := m.Resolve(ctx, in)
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return fmt.Sprintf("trap %s, fuel %d", trap.Reason, trap.Fuel), nil
	}
	sum := sha256.Sum256(v.Value)
	return fmt.Sprintf("%s %d %x %q, fuel %d", v.Kind, v.Index, sum[:8], v.Message, v.Fuel), err
}
