package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// noConflict is clients that each get a document of their own, change it, and put it with the context
// of that read. It shows what a three-way table costs while there is nothing to merge.
type noConflict struct {
	name    string // of the table
	options kv.TableOptions
}

const (
	noConflictClients = 64
	noConflictBytes   = 1000
	// A document begins with serialField, and then the number of its edits in 16 hexadecimal digits.
	serialField = `{"serial":"`
)

func noConflictTrials() []trial {
	const section = "Edits without conflict: three nodes, 64 clients, 1 kB, all"
	plain := row{section: section, title: "plain table", keepsCluster: true, measure: noConflict{name: "plain"}.measure}
	threeWay := row{section: section, title: "three-way table", keepsCluster: true, pairedWith: "edit-plain"}
	threeWay.measure = noConflict{"documents", kv.TableOptions{Handler: "json-merge", Merge: kv.MergeThreeWay}}.measure
	return slices.Concat(plain.on("edit-plain", togetherSystem, httpSystem), threeWay.on("edit-three-way", togetherSystem, httpSystem))
}

// measure runs for longer than other loads. Nodes collect what edits leave behind about once a second, so
// the timed pass must pay for the one before it.
func (n noConflict) measure(ctx context.Context, s *site) (f figures, err error) {
	if s.filled.keys == 0 {
		if err := n.prepare(ctx, s); err != nil {
			return nil, err
		}
	}
	c := crowd{timeEvery: 1}
	for client := range noConflictClients {
		c.clients = append(c.clients, n.client(ctx, s, client))
	}
	if _, err := c.run(s.Duration); err != nil {
		return nil, err
	}
	err = s.profiled(func() error {
		f, err = c.timed(s, s.Duration)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, n.verify(ctx, s)
}

func (n noConflict) prepare(ctx context.Context, s *site) error {
	if err := s.growTo(ctx, 3); err != nil {
		return err
	}
	first, keys := s.cluster.(*kvnodeCluster).clients[0], max(noConflictClients, s.keys(loadKeys))
	s.filled = data{keys: keys, serials: make([]uint64, keys)}
	if _, err := first.CreateTable(ctx, n.name, n.options); err != nil {
		return err
	}
	all := make([]kv.KV, keys)
	for i := range all {
		all[i] = kv.KV{Key: keyOf(i), Value: fmt.Appendf(nil, `%s%016x","hex":"%x"}`, serialField, 0, newValue(noConflictBytes/2-19))}
	}
	for batch := range slices.Chunk(all, fillBatch) {
		if _, err := first.Put(ctx, n.name, batch, rest.WithAck(kv.AckAll)); err != nil {
			return err
		}
	}
	return n.verify(ctx, s)
}

// client returns the operation of a client, which has keys of its own.
func (n noConflict) client(ctx context.Context, s *site, client int) operation {
	c, serials := s.cluster.(*kvnodeCluster), s.filled.serials
	random, changed := rand.New(rand.NewPCG(uint64(client), uint64(s.round))), []byte(nil)
	var keys []string
	for key := client; key < len(serials); key += noConflictClients {
		keys = append(keys, keyOf(key))
	}
	get := c.clients[0].Get
	if c.embedded != nil {
		get = c.embedded.Get
	}
	return func() error {
		i := random.IntN(len(keys))
		serial := &serials[client+i*noConflictClients]
		e, err := get(ctx, n.name, keys[i])
		if err := errors.Join(err, checkSerial(e, *serial)); err != nil {
			return err
		}
		*serial++
		changed = append(changed[:0], e.Value...)
		appendSerial(changed[:len(serialField)], *serial)
		return n.put(ctx, c, kv.KV{Key: keys[i], Value: changed}, e.Context)
	}
}

func (n noConflict) put(ctx context.Context, c *kvnodeCluster, document kv.KV, read string) (err error) {
	var written kv.Written
	if c.embedded != nil {
		written, err = c.embedded.Put(ctx, n.name, []kv.KV{document}, kv.WithContext(read), kv.WithAck(kv.AckAll))
	} else {
		written, err = c.clients[0].Put(ctx, n.name, []kv.KV{document}, rest.WithContext(read), rest.WithAck(kv.AckAll))
	}
	if err == nil && written.Acked < len(c.clients) {
		return fmt.Errorf("%d of %d nodes confirmed", written.Acked, len(c.clients))
	}
	return err
}

// verify waits until all members have every edit of a sample of the keys.
func (n noConflict) verify(ctx context.Context, s *site) error {
	for _, member := range s.cluster.(*kvnodeCluster).clients {
		for key := 0; key < s.filled.keys; key += s.filled.keys/numChecked + 1 {
			err := s.await(ctx, func() error {
				e, err := member.Get(ctx, n.name, keyOf(key))
				return errors.Join(err, checkSerial(e, s.filled.serials[key]))
			})
			if err != nil {
				return fmt.Errorf("read back: %w", err)
			}
		}
	}
	return nil
}

func appendSerial(b []byte, serial uint64) []byte {
	return hex.AppendEncode(b, binary.BigEndian.AppendUint64(make([]byte, 0, 8), serial))
}

func checkSerial(e kv.Entry, serial uint64) error {
	if len(e.Siblings) > 1 || len(e.Value) != noConflictBytes || !bytes.HasPrefix(e.Value[len(serialField):], appendSerial(make([]byte, 0, 16), serial)) {
		return wrongResultf("%s is %.30q of %d bytes and %d versions after %d edits", e.Key, e.Value, len(e.Value), len(e.Siblings), serial)
	}
	return nil
}
