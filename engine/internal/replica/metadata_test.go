package replica_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func someAuthors() []*merge.Metadata {
	return []*merge.Metadata{{User: "anna"}, {User: "bob", Device: [16]byte{1, 15: 2}}, {Device: [16]byte{3}}, nil}
}

func authorsOfKey(r *replica.Replica) (authors []*merge.Metadata) {
	for _, v := range r.Get("k") {
		authors = append(authors, v.Author())
	}
	return authors
}

// reopened returns what a replica is after it has been written to disk and read again.
func reopened(t *testing.T, r *replica.Replica) *replica.Replica {
	t.Helper()
	r.BeginKeeping()
	batch, _ := r.Keep(nil)
	again, err := replica.Restore(r.Self(), replica.Options{}, batch.State, func(yield func(string, []byte) bool) {
		yield(batch.Objects[0].Key, batch.Objects[0].Object)
	})
	require.NoError(t, err)
	for _, record := range batch.Records {
		require.NoError(t, again.RestoreRecord(record.Object))
	}
	return again
}

func TestAuthorStaysWithItsVersion(t *testing.T) {
	for name, w := range map[string]replica.Write{
		"a small value":     {Value: []byte("v")},
		"a large value":     {Value: make([]byte, 2000)},
		"an expiring value": {Value: []byte("v"), Ends: replica.InstantOf(1 << 40), EditTime: replica.InstantOf(1)},
		"a tombstone":       {Delete: true, Visible: true},
		"no ancestry":       {Value: []byte("v"), OmitsAncestry: true},
	} {
		for _, isThreeWay := range []bool{false, true} {
			t.Run(fmt.Sprint(name, isThreeWay), func(t *testing.T) {
				a, b := open(1), open(2)
				a.SetThreeWay(isThreeWay)
				b.SetThreeWay(isThreeWay)
				for _, author := range someAuthors() {
					put(t, a, "k", "before")
					w.Key, w.Author, w.Now = "k", author, 1<<30
					write(t, a, w)
					send(t, a, b)
					a.CollectPasts(nil)
					for _, r := range []*replica.Replica{a, b, reopened(t, a), reopened(t, b)} {
						require.Equal(t, []*merge.Metadata{author}, authorsOfKey(r))
						require.True(t, bytes.Equal(w.Value, r.Get("k")[0].Value))
						require.Equal(t, w.Ends, r.Get("k")[0].Ends)
					}
				}
			})
		}
	}
}

func TestRecordOfAReplacedEditKeepsItsAuthor(t *testing.T) {
	for _, author := range someAuthors() {
		a, b := open(1), open(2)
		a.SetThreeWay(true)
		b.SetThreeWay(true)
		first := write(t, a, replica.Write{Key: "k", Value: []byte("1"), Author: author}).Dot
		put(t, a, "k", "2")
		send(t, a, b)
		again := reopened(t, b)
		require.Equal(t, author != nil, b.HasAuthors(), "although no version of b has had one")
		require.Equal(t, author, again.Edits().Recorded("k", []clock.Dot{first})[0].Author)
	}
}

// Authors are kept in ancestries, and must not be mistaken for them.
func TestAuthorsChangeNothingElseInAMessage(t *testing.T) {
	for _, w := range []replica.Write{{}, {Origin: true}, {OmitsAncestry: true}} {
		encode := func(author *merge.Metadata) (messages [][]byte) {
			a, b := open(1), open(2)
			for round, writer := range []*replica.Replica{a, b, a, a, b} {
				w.Key, w.Value, w.Author = "k", []byte{byte(round)}, author
				write(t, writer, w)
				if round%2 == 1 {
					send(t, a, b)
					send(t, b, a)
					a.CollectPasts(nil)
				}
				for _, r := range []*replica.Replica{a, b} {
					base, isSure := replica.Origin(r.Get("k"))
					messages = append(messages, r.Pack([]string{"k"}, 0).WithoutAuthors().AppendBinary(nil), fmt.Append(nil, base, isSure, r.Sum()))
				}
			}
			return messages
		}
		require.Equal(t, encode(nil), encode(&merge.Metadata{User: "anna"}))
	}
}

func TestWriteStoresItsAuthorOnlyIfItGetsNoTag(t *testing.T) {
	r, anna, now := newTagging(), &merge.Metadata{User: "anna"}, clock.TimestampOf(time.Unix(1e9, 0))
	for n := range 7000 {
		v := write(t, r, replica.Write{Key: "k", Value: fmt.Append(nil, n), Now: now, Tag: 1, Author: anna}).Versions[0]
		require.Equal(t, replica.TagOf(v.Stamp) == 0, v.Author() != nil)
	}
	require.Equal(t, []*merge.Metadata{anna}, authorsOfKey(r))
}

func TestEncodingOfAnAuthorStaysTheSame(t *testing.T) {
	r := open(1)
	write(t, r, replica.Write{Key: "k", Value: []byte("v"), Author: &merge.Metadata{User: "bob", Device: [16]byte{1, 15: 2}}})
	const key, numVersions, escape, author = "016b", "01", "02", "0007" + "626f62" + "01000000000000000000000000000002"
	require.Contains(t, hex.EncodeToString(drain(t, r).AppendBinary(nil)), key+numVersions+escape+author)
}

func TestMalformedAuthorsAreRefused(t *testing.T) {
	r := open(1)
	write(t, r, replica.Write{Key: "k", Value: []byte("v"), Author: &merge.Metadata{User: "anna"}})
	message := drain(t, r).AppendBinary(nil)
	for name, author := range map[string]string{
		"empty":            "\x00\x00",
		"too long":         "\xff\xfeanna",
		"a device of zero": "\x00\x09anna" + string(make([]byte, 16)),
	} {
		_, err := replica.ParseDelta(bytes.Replace(message, []byte("\x00\x08anna"), []byte(author), 1))
		require.ErrorIs(t, err, replica.ErrMalformed, name)
	}
}
