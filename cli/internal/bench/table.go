package bench

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// benchDropTime limits the final drop, regardless of --timeout.
const benchDropTime = 30 * time.Second

// serialBytes is the length of the serial number at the start of each value.
const serialBytes = 8

// benchTable is the only table that the benchmark touches. Its name has 64 random bits, so it
// cannot collide with a user's table.
type benchTable struct {
	client           *rest.Client
	withTimeout      func(context.Context) (context.Context, context.CancelFunc)
	name             string
	options          kv.TableOptions
	keys, valueBytes int
	// noise holds the random bytes of all values. The value of key i starts at offset i, with the
	// serial number written over its first bytes.
	noise  []byte
	serial atomic.Uint64
}

func newBenchTable(c *cli.Context, client *rest.Client) *benchTable {
	t := &benchTable{
		client: client, name: fmt.Sprintf("bench-%016x", rand.Uint64()), keys: c.Int("keys"), valueBytes: c.Int("value-bytes"),
		options:     kv.TableOptions{Ack: kv.AckLevel(c.String("ack")), Storage: shell.StorageFlagValue(c)},
		withTimeout: func(ctx context.Context) (context.Context, context.CancelFunc) { return shell.WithTimeout(ctx, c) },
	}
	t.noise = make([]byte, t.keys+t.valueBytes)
	_, _ = cryptorand.Read(t.noise) // it never fails
	return t
}

// checkDrop tests the right to drop the table by dropping it before it exists. The right to create
// a table does not imply the right to drop it.
func (t *benchTable) checkDrop(ctx context.Context) error {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	switch err := t.client.DropTable(ctx, t.name); {
	case errors.Is(err, kv.ErrNoTable):
		return nil
	case errors.Is(err, access.ErrForbidden):
		return fmt.Errorf("no table was created, because dropping it requires the admin role on bench-*: %w", err)
	default:
		return err
	}
}

// create ignores cancellation, because an abandoned request could still create the table, and
// nothing would drop it.
func (t *benchTable) create(ctx context.Context) error {
	ctx, cancel := t.withTimeout(context.WithoutCancel(ctx))
	defer cancel()
	info, err := t.client.CreateTable(ctx, t.name, t.options)
	if err != nil {
		return t.undo(ctx, fmt.Errorf("create table %s: %w", t.name, err))
	}
	t.options = info.Options
	return nil
}

// undo drops the table if a failed create may still have created it. It returns the error of the
// create. Unless the table is known to be gone, it adds advice on how to remove it.
func (t *benchTable) undo(ctx context.Context, failure error) error {
	if code := shell.ExitCode(failure); code == rest.ExitUsage || code == rest.ExitDenied || t.sendDrop(ctx) == nil {
		return failure
	}
	return fmt.Errorf("%w; if the table appears, remove it with 'kvnode table drop %s'", failure, t.name)
}

func (t *benchTable) sendDrop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), benchDropTime)
	defer cancel()
	return t.client.DropTable(ctx, t.name)
}

func (t *benchTable) drop(ctx context.Context) error {
	if err := t.sendDrop(ctx); err != nil && !errors.Is(err, kv.ErrNoTable) {
		return fmt.Errorf("the table may still exist; remove it with 'kvnode table drop %s': %w", t.name, err)
	}
	return nil
}

func benchKey(i int) string { return "key-" + strconv.Itoa(i) }

// entry returns a new value on each call, because putting an unchanged value writes nothing.
func (t *benchTable) entry(i int) kv.KV {
	value := bytes.Clone(t.noise[i : i+t.valueBytes])
	copy(value, binary.LittleEndian.AppendUint64(nil, t.serial.Add(1)))
	return kv.KV{Key: benchKey(i), Value: value}
}

func (t *benchTable) isValueOf(i int, value []byte) bool {
	from := min(serialBytes, t.valueBytes)
	return len(value) == t.valueBytes && bytes.Equal(value[from:], t.noise[i+from:i+t.valueBytes])
}

// connect opens n connections in advance, so that handshakes are not measured.
func (t *benchTable) connect(ctx context.Context, n int) {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	var all sync.WaitGroup
	for range n {
		all.Go(func() { _, _ = t.client.Value(ctx, t.name, "absent") }) // the run reports failures
	}
	all.Wait()
}

// fill writes all keys, in batches of about a MiB at most.
func (t *benchTable) fill(ctx context.Context, p *shell.Progress) error {
	step := min(1000, 1+(1<<20)/(1+t.valueBytes))
	for from := 0; from < t.keys; from += step {
		batch := make([]kv.KV, min(step, t.keys-from))
		for i := range batch {
			batch[i] = t.entry(from + i)
		}
		if err := t.put(ctx, batch...); err != nil {
			return err
		}
		p.Update(0, fmt.Sprintf("%d of %d keys written", from+len(batch), t.keys))
	}
	return nil
}

// request gets or puts a random key. Safe for concurrent use.
func (t *benchTable) request(ctx context.Context, isGet bool) error {
	i := rand.IntN(t.keys)
	if isGet {
		return t.get(ctx, i)
	}
	return t.put(ctx, t.entry(i))
}

func (t *benchTable) put(ctx context.Context, entries ...kv.KV) error {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	_, err := t.client.Put(ctx, t.name, entries)
	return err
}

func (t *benchTable) get(ctx context.Context, i int) error {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	value, err := t.client.Value(ctx, t.name, benchKey(i))
	if err == nil && !t.isValueOf(i, value) {
		return fmt.Errorf("%s does not have the value that was written", benchKey(i))
	}
	return err
}
