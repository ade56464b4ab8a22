package memorytest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

var tenUsersDuration = flag.Duration("ten-users", 0, "how long ten end users abuse a node; without it, that test is skipped") //nolint:gochecknoglobals // a flag

// TestTenWorstUsersDoNotStopAnEleventh gives all users the default limits, which together are far more than the node has.
func TestTenWorstUsersDoNotStopAnEleventh(t *testing.T) {
	if *tenUsersDuration == 0 {
		t.Skip("run `.ci/run ten-users`")
	}
	c, app := startWithIssuer(t, func(c *cluster) {
		c.names = []string{"a"}
		c.flags = append(c.flags, "--content-max-bytes", "1GiB")
	})
	root, n := c.clientAt(t, 0, strings.TrimPrefix(c.login, "Bearer ")), c.nodes[0]
	createApplication(t, root)
	require.NoError(t, errOf(root.CreateTable(t.Context(), "photos", kv.TableOptions{Copies: 1})))
	require.NoError(t, errOf(root.CreateTable(t.Context(), "lists", kv.TableOptions{Documents: true, Schema: `{"items":{"type":"integer","minimum":0}}`})))
	require.NoError(t, errOf(root.InstallPlugin(t.Context(), "trap", examples.Trap(), kv.Limits{})))
	require.NoError(t, errOf(root.CreateTable(t.Context(), "traps", kv.TableOptions{Handler: "trap"})))

	ctx, stop := context.WithTimeout(t.Context(), *tenUsersDuration)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i := range 10 {
		token := app.Token(t, fmt.Sprint("eve", i), nil)
		eve := abuser{Client: c.clientAt(t, 0, token), addr: n.http, token: token, prefix: fmt.Sprint("user/eve", i, "/")}
		running.Go(func() { eve.doWorst(ctx, i, root) })
	}
	var times []time.Duration
	for round := 0; wait.Sleep(ctx, time.Second); round++ {
		anna, began := c.clientAt(t, 0, app.Token(t, "anna", nil)), time.Now()
		if err := errors.Join(saveAndMerge(t.Context(), anna, round), uploadAndDownload(t.Context(), anna, round)); err != nil {
			t.Errorf("round %d, after %v: %v", round, time.Since(began), err)
		}
		anna.Close()
		times = append(times, time.Since(began))
	}
	running.Wait()

	slices.Sort(times)
	t.Logf("%d rounds took %v in the median, and at most %v", len(times), times[len(times)/2], times[len(times)-1])
	c.checkPeaks(t)
	require.NoError(t, errOf(root.Put(t.Context(), "large", []kv.KV{{Key: "operator", Value: make([]byte, 4*mib)}})))
	status, err := root.Status(t.Context())
	require.NoError(t, err)
	t.Logf("memory: %+v; chunks: %d MiB", *status.Memory, status.Content.Bytes/mib)
	health, _ := exec.CommandContext(t.Context(), *program, "--addr", n.http, "--token-file", c.tokenFile, "cluster", "health").CombinedOutput()
	t.Logf("health: %s", health)
	require.Contains(t, string(health), ":user/eve", "the ten have not filled the node, or health does not name them")
	require.Equal(t, 1, status.Restarts, "all the traps restart the node once")
}

// saveAndMerge saves two edits of one entry, and expects both.
func saveAndMerge(ctx context.Context, anna *rest.Client, round int) error {
	const key = "user/anna/note"
	seen, err := anna.Get(ctx, "boards", key)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	for _, member := range []string{"left", "right"} {
		if _, err := anna.Save(ctx, "boards", seen, withMember(seen.Value, member, strconv.Itoa(round))); err != nil {
			return fmt.Errorf("save: %w", err)
		}
	}
	merged, err := anna.Get(ctx, "boards", key)
	if err == nil && bytes.Count(merged.Value, fmt.Append(nil, round)) != 2 {
		return fmt.Errorf("the note is %s: %s", merged.State, merged.Value)
	}
	return err
}

// uploadAndDownload stores a thumbnail, and now and then a photo of several chunks.
func uploadAndDownload(ctx context.Context, anna *rest.Client, round int) error {
	photo, _ := io.ReadAll(noise("anna", uint64(round), 5000))
	if round%4 == 0 {
		photo, _ = io.ReadAll(noise("anna", 0, 3*mib/2))
	}
	key := fmt.Sprint("user/anna/", len(photo))
	if _, err := anna.PutFrom(ctx, "photos", key, bytes.NewReader(photo)); err != nil {
		return fmt.Errorf("upload: %w", err)
	}
	e, err := anna.Get(ctx, "photos", key)
	if err != nil {
		return fmt.Errorf("download: %w", err)
	}
	if !bytes.Equal(e.Value, photo) {
		return errors.New("the photo has changed")
	}
	return nil
}

func noise(name string, n uint64, size int64) io.Reader {
	var seed [32]byte
	copy(seed[:], append(binary.BigEndian.AppendUint64(nil, n), name...))
	return io.LimitReader(rand.NewChaCha8(seed), size)
}

// doWorst goes through the abuses: some together with the other users, and then each while those do another. If it
// tried all at once, the debt from one merge would keep it from storing anything.
func (eve abuser) doWorst(ctx context.Context, first int, operator *rest.Client) {
	all := abuses()
	maps.Copy(all, lastingAbuses(operator))
	delete(all, "shared") // a colleague can always overwrite a shared key
	names := slices.Sorted(maps.Keys(all))
	names = slices.Concat([]string{"values", "traps", "history", "photos"}, names[first%len(names):], names[:first%len(names)], []string{"connections"})
	for _, name := range names {
		turn, stop := context.WithTimeout(ctx, *tenUsersDuration/time.Duration(len(names)))
		var running sync.WaitGroup
		eve.repeat(turn, all[name], &running, new(sync.Map))
		running.Wait()
		stop()
	}
}

// lastingAbuses are those that leave something behind, or that need further tables.
// End users cannot erase, so an operator does that at their request.
func lastingAbuses(operator *rest.Client) map[string]abuse {
	return map[string]abuse{
		"photos": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			first := rand.Uint64()
			return func(n uint64) error {
				return errOf(eve.PutFrom(ctx, "photos", fmt.Sprint(eve.prefix, n%4), noise(eve.prefix, first+n, 16*mib)))
			}
		}},
		"history": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			random, _ := io.ReadAll(noise(eve.prefix, 0, 500_000))
			large := fmt.Appendf(nil, `"%x"`, random)
			return func(n uint64) error {
				return eve.makeConflict(ctx, "lists", fmt.Sprint(eve.prefix, "history", n), large)
			}
		}},
		"keys": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error {
				kvs := make([]kv.KV, 100)
				for i := range kvs {
					kvs[i].Key = fmt.Sprintf("%s%d/%0900d", eve.prefix, n, i)
				}
				return errOf(eve.Put(ctx, "large", kvs))
			}
		}},
		"receipts": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error {
				writes := make([]push.Write, 100)
				for i := range writes {
					number := 100*n + uint64(i)
					writes[i] = push.Write{Device: push.DeviceID{1}, Number: number, Mark: 1, Table: "boards", Key: fmt.Sprintf("%s%0900d", eve.prefix, number), IsDelete: true}
				}
				return errOf(push.Via(eve.Client).Send(ctx, push.Request{Writes: writes}))
			}
		}},
		"traps": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error { return eve.makeConflict(ctx, "traps", "poison", fmt.Append(nil, n)) }
		}},
		"erasures": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error {
				key := fmt.Sprint(eve.prefix, "erased", n)
				return errors.Join(eve.makeConflict(ctx, "lists", key, []byte("[]")), errOf(operator.Erase(ctx, "lists", []string{key})))
			}
		}},
		"schemas": {prepare: func(ctx context.Context, eve abuser) func(uint64) error {
			list := []byte(shuffledList(880_000))
			return func(uint64) error {
				return errOf(eve.Put(ctx, "lists", []kv.KV{{Key: eve.prefix + "list", Value: list}}))
			}
		}},
	}
}

// makeConflict puts a value, and then two tiny edits of it.
func (eve abuser) makeConflict(ctx context.Context, table, key string, base []byte) error {
	written, err := eve.Put(ctx, table, []kv.KV{{Key: key, Value: base}})
	for i := 0; i < 2 && err == nil; i++ {
		_, err = eve.Put(ctx, table, []kv.KV{{Key: key, Value: fmt.Append(nil, i)}}, rest.WithContext(written.Contexts[0]))
	}
	return err
}
