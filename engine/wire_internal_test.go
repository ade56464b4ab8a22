package engine

import (
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files again")

// goldenFrames is one frame of each kind, with all fields set.
func goldenFrames() []struct {
	name string
	kind frameKind
	msg  any
} {
	one, two := clock.ActorFrom([16]byte{1}), clock.ActorFrom([16]byte{2})
	id := catalogue.PartitionID{Table: "carts", Epoch: 2, Index: 3}
	dots, objects := []clock.Dot{{Actor: one, Counter: 3}}, []mutationGroup{{ID: id, Delta: []byte("delta")}}
	watches := []redis.Watch{{Key: []byte{'k', 0xff}, Version: 12}}
	return []struct {
		name string
		kind frameKind
		msg  any
	}{
		{"hello", frameHello, helloFrame{
			Cluster: "kvnode", Name: "a", Actor: one, Partitions: Partitions, Uptime: 1500, Ready: true, Leaving: true, HTTP: "127.0.0.1:7070",
			Route: "127.0.0.1:6222", Restarts: 4, Rewriter: 1, Sequence: 300, Digests: []tableDigest{{Table: "carts", Epoch: 2, Clocks: 5, Sum: 6}},
		}},
		{"bye", frameBye, byeFrame{Refuse: two, Closed: one}},
		{"mutations", frameMutations, mutationsFrame{Sequence: 7, Retirements: 8, Groups: []mutationGroup{{ID: id, Delta: []byte("delta")}}}},
		{"ack", frameAck, ackFrame{Acks: []frameAcked{{Sequence: 7, Skipped: []int{0, 2}}}}},
		{"probe", frameProbe, probeFrame{Table: "carts", Epoch: 2, Hashes: []uint64{1, 2}, Sums: []uint64{3, 4}}},
		{"clocks", frameClocks, clocksFrame{
			Table: "carts", Epoch: 2, Equal: []partitionEqual{{Index: 1, Hash: 8, SumDiffers: true}},
			Clocks: []partitionClock{{Index: 2, Clock: []byte("clock")}},
		}},
		{"pull", framePull, pullFrame{ID: id, Xfer: 9, Step: 10, Full: true, Clock: []byte("clock"), Question: []byte("question")}},
		{"verdict", frameVerdict, verdictFrame{
			ID: "0123456789ab", Table: "carts", Key: []byte{'k', 0xff}, Merger: "b", State: kv.Resolved, Verdict: "value", Value: []byte("v"), Plugin: "carts",
			SHA256: "ab", Fuel: 9, Took: 10,
		}},
		{"shadow", frameShadow, shadowFrame{
			Table: "carts", Record: "cd", ID: "0123456789ab", Key: []byte{'k', 0xff}, Equal: true,
			Live:   outcomeFrame{State: kv.Resolved, Verdict: "value", Value: []byte("v")},
			Shadow: outcomeFrame{State: kv.Failed, Verdict: "error", Value: []byte("w"), Reason: "why"},
		}},
		{"closing", frameRetire, retireFrame{Round: 3, Actors: []retireProposal{{Actor: one, Digest: 4}, {Actor: two, Retire: true}}}},
		{"closing reply", frameRetireReply, retireReplyFrame{Round: 3, Agreed: []bool{true, false}}},
		{"ask seals", frameAskRetirements, askRetirementsFrame{}},
		{"seals", frameRetirements, retirementsFrame{Retirements: []catalogue.ReportedRetirement{{
			Seal: catalogue.Retirement{Actor: one, Time: 5, Retired: true, Entries: []catalogue.RetirementEntry{{ID: id, Known: []uint64{1, 7, 9, 9}}}},
			Dots: []clock.Dot{{Actor: one, Counter: 3}},
		}}}},
		{"beat", frameBeat, beatFrame{Sequence: 300, Digest: 5, Ask: true}},
		{"survey", frameSurvey, surveyFrame{ID: id, Investigation: 12, Step: 13, Spans: []surveySpan{{First: 3 << 60, Bits: 4}}}},
		{"surveyed", frameSurveyed, surveyedFrame{
			ID: id, Investigation: 12, Step: 13, Surveys: []surveyed{{Sums: []uint64{1, 2}}, {Sums: []uint64{3}, Keys: [][]byte{{'k', 0xff}}}},
		}},
		{"inspect", frameInspect, inspectFrame{ID: id, Investigation: 12, Keys: [][]byte{{'k', 0xff}}, Have: []replica.Fingerprint{{14, 15}}}},
		{"inspected", frameInspected, inspectedFrame{ID: id, Investigation: 12, Same: [][]byte{{'k', 0xff}}, Delta: []byte("delta")}},
		{"disputed", frameDisputed, disputedFrame{ID: id, Key: []byte{'k', 0xff}, Values: 2}},
		{"ask objects", frameAskObjects, askObjectsFrame{ID: id, Keys: [][]byte{{'k', 0xff}}}},
		{"objects", frameObjects, objectsFrame{ID: id, Retirements: 8, Delta: []byte("delta")}},
		{"ended", frameEnded, endedFrame{End: kv.ByHand, IDs: []string{"0123456789ab"}}},
		{"refused", frameRefused, refusedFrame{Actor: one, Reason: "too old"}},
		{"applied", frameApplied, ackFrame{Acks: []frameAcked{{Sequence: 7, Skipped: []int{1}}}}},
		{"request", frameRequest, requestFrame{
			Number: 7, Floor: 5, Retirements: 8, View: 9, Final: true, Objects: objects,
			Operation: operation{Table: "carts", Epoch: 2, Kind: opIncr, Level: kv.AckAll, Lease: 6, By: -3, SetsExpiry: true, TTL: 11},
			Writes: []sentWrite{{
				Key: []byte{'k', 0xff}, Has: []byte("has"), Versions: []sentVersion{{Value: []byte("v"), Expires: replica.InstantOf(10)}},
				Base: &sentVersion{Deleted: true}, New: true,
				If: []sentSeen{{Context: dots, Tag: []byte("read"), Whole: true}, {Context: []clock.Dot{}, Tag: []byte{}}, {}},
			}},
		}},
		{"answer", frameAnswer, answerFrame{
			Number: 7, Retirements: 8, Errors: 9, Reason: "why", Homes: []clock.Actor{two}, Acked: 3, Count: -4, Time: replica.InstantOf(10),
			Results: []sentResult{{New: true, Previous: []byte("delta"), Current: dots, Context: dots}}, Objects: objects,
		}},
		{"farewell", frameHomeShutdown, homeShutdownFrame{Floor: 5, Decided: []uint64{7}}},
		{"canvass", frameHandoff, handoffFrame{Number: 7, Table: "carts", Epoch: 2, Keys: [][]byte{{'k', 0xff}}, Has: [][]byte{[]byte("has")}}},
		{"canvassed", frameHandoffReply, handoffReplyFrame{Number: 7, Retirements: 8, Objects: objects}},
		{"question", frameQuery, queryFrame{Number: 7, Table: "carts", Epoch: 2, Key: []byte{'k', 0xff}, Since: []byte("since")}},
		{"reply", frameReply, replyFrame{Number: 7, Knows: true, Versions: dots, Seen: dots, Keys: [][]byte{{'k', 0xff}}, Position: []byte("at")}},
		{"chunk", frameChunk, chunkFrame{ID: id, Xfer: 9, Step: 11, Retirements: 8, Gone: true, Same: true, Answer: []byte("answer")}},
		{"batch", frameBatch, batchFrame{
			Request: requestFrame{Number: 7, Operation: operation{Table: "0", Epoch: 2}}, Timeout: 11,
			Batch: redis.Batch{Commands: encodeCommands("INCR k"), Writes: true, IsRESP3: true, IsTransaction: true, Watches: watches, MayPublish: true},
		}},
		{"batch answer", frameBatchAnswer, batchAnswerFrame{
			Answer: answerFrame{Number: 7, Retirements: 8, Objects: objects},
			Result: redis.Result{
				Consumed: 9, Replies: []byte(":1\r\n"), Watches: watches,
				Messages: []redis.Message{{Channel: []byte("news"), Payload: []byte("v"), ReplyAt: -1}},
			},
		}},
		{"table handoff", frameTableHandoff, tableHandoffFrame{Number: 7, Table: "0", Epoch: 2}},
		{"table handoff reply", frameTableHandoffReply, tableHandoffReplyFrame{
			Number: 7, Table: "0", Clocks: [][]byte{[]byte("clock")}, Peers: []clock.Actor{two},
		}},
		{"edit request", frameEditRequest, editRequestFrame{
			Request: requestFrame{Number: 7, Operation: operation{Table: "carts", Epoch: 2}},
			Edits:   []sentEdit{{Parents: dots, IsPartial: true, BaseKind: merge.Unknown, Base: []byte("base"), ID: merge.ID{9}, RetryAge: 10}},
		}},
		{"edit answer", frameEditAnswer, editAnswerFrame{Answer: answerFrame{Number: 7, Retirements: 8, Objects: objects}, Dots: [][]clock.Dot{dots, nil}}},
		{"ask history", frameAskHistory, askHistoryFrame{
			ID: id, Number: 7, Key: []byte{'k', 0xff}, Clock: []byte("clock"), Base: wantedBase{Dots: dots, MergedID: merge.ID{9}},
		}},
		{"history", frameHistory, historyFrame{
			Objects: objectsFrame{ID: id, Retirements: 8, Delta: []byte("delta")}, Number: 7, HasBase: true, Base: []byte("base"),
		}},
		{"ask patches", frameAskPatches, askHistoryFrame{ID: id, Number: 7, Key: []byte("k"), Clock: []byte("clock")}},
		{"patches", framePatches, patchesFrame{
			History: historyFrame{Objects: objectsFrame{ID: id, Delta: []byte("delta")}, Number: 7, HasBase: true, Base: []byte("patch")}, BaseSource: dots[:1],
		}},
		{"overlaps", frameOverlaps, overlapsFrame{
			Verdict: verdictFrame{ID: "3f2a", Table: "carts", Key: []byte{'k', 0xff}, Merger: "a"}, Handler: 7, Places: []string{"", "/x"}, Count: 3,
		}},
		{"user request", frameUserRequest, userRequestFrame{User: "anna", Kind: frameRequest, Body: []byte("request")}},
		{"cache", frameCache, cacheFrame{Room: 1 << 20, Reads: []uint64{7, 1 << 63}}},
		{"ping", framePing, pingFrame{Sent: 1500, IsReply: true}},
		{"ask attempt", frameAskAttempt, askAttemptFrame{
			History: askHistoryFrame{ID: id, Number: 7, Key: []byte("k"), Clock: []byte("clock")}, Question: attemptQuestion{ID: merge.ID{9}, Age: 10},
		}},
		{"noted request", frameNotedRequest, notedRequestFrame{
			Edits: []sentEdit{{}},
			Notes: []sentNotes{{Role: merge.Undo, KeepsLast: true, IsListed: true, Changes: []fieldstamp.Change{{Place: 1, Value: 2, Kind: fieldstamp.Added}}}},
		}},
		{"attempt", frameAttempt, attemptFrame{
			History: historyFrame{Objects: objectsFrame{ID: id, Retirements: 8, Delta: []byte("delta")}, Number: 7},
			Key:     []byte("k"), Question: attemptQuestion{ID: merge.ID{9}, Age: 10}, Found: dots[:1], Checked: dots, IsComplete: true,
		}},
		{"prefix query", framePrefixQuery, prefixQueryFrame{
			Query: queryFrame{Number: 7, Table: "carts", Epoch: 2, Since: []byte("since")}, Prefixes: [][]byte{{'k', 0xff}},
		}},
		{"refusal", frameRefusal, refusalFrame{Table: "orders", Record: "9c", ID: []byte{7}, Key: []byte{'k', 0xff}, User: "anna", Message: "no"}},
		{"reports", frameReports, reportsFrame{Last: 7, Rows: []reports.Row{{Person: "p", ID: "i", Found: 1, Order: 3, Report: &reports.Report{
			Table: "boards", Epoch: 2, Key: []byte{'k', 0xff}, Place: []byte("[]"), Outcome: kv.OverlapLost,
			Loser: reports.Side{User: "anna", Value: []byte("1")}, Winner: reports.Side{User: "ben", IsRemoved: true},
		}}}}},
		{"progress", frameProgress, progressFrame{IsAnnouncement: true}},
	}
}

func TestFramesOnTheWireAreAsTheGoldenFileHasThem(t *testing.T) {
	var b strings.Builder
	for _, g := range goldenFrames() {
		fmt.Fprintf(&b, "%s %s\n", g.name, hex.EncodeToString(codec{record.NewCodec()}.frame(g.kind, g.msg)))
	}
	golden := filepath.Join("testdata", "frames.golden")
	if *rewrite {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(golden, []byte(b.String()), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), b.String())
}

func TestFramesReadBackAreWhatWasSent(t *testing.T) {
	c := codec{record.NewCodec()}
	for _, g := range goldenFrames() {
		kind, body, err := c.open(c.frame(g.kind, g.msg))
		require.NoError(t, err)
		require.Equal(t, g.kind, kind)
		var back any
		switch kind {
		case frameHello:
			back, err = decode[helloFrame](c, body)
		case frameRequest:
			back, err = decode[requestFrame](c, body)
		case frameAnswer:
			back, err = decode[answerFrame](c, body)
		case frameHomeShutdown:
			back, err = decode[homeShutdownFrame](c, body)
		case frameHandoff:
			back, err = decode[handoffFrame](c, body)
		case frameHandoffReply:
			back, err = decode[handoffReplyFrame](c, body)
		case frameBatch:
			back, err = decode[batchFrame](c, body)
		case frameBatchAnswer:
			back, err = decode[batchAnswerFrame](c, body)
		case frameTableHandoff:
			back, err = decode[tableHandoffFrame](c, body)
		case frameTableHandoffReply:
			back, err = decode[tableHandoffReplyFrame](c, body)
		case frameEditRequest:
			back, err = decode[editRequestFrame](c, body)
		case frameNotedRequest:
			back, err = decode[notedRequestFrame](c, body)
		case frameEditAnswer:
			back, err = decode[editAnswerFrame](c, body)
		case frameProgress:
			back, err = decode[progressFrame](c, body)
		case frameReports:
			back, err = decode[reportsFrame](c, body)
		case frameRefusal:
			back, err = decode[refusalFrame](c, body)
		case framePatches:
			back, err = decode[patchesFrame](c, body)
		case frameAskHistory, frameAskPatches:
			back, err = decode[askHistoryFrame](c, body)
		case frameHistory:
			back, err = decode[historyFrame](c, body)
		case frameOverlaps:
			back, err = decode[overlapsFrame](c, body)
		case frameUserRequest:
			back, err = decode[userRequestFrame](c, body)
		case frameCache:
			back, err = decode[cacheFrame](c, body)
		case frameAskAttempt:
			back, err = decode[askAttemptFrame](c, body)
		case frameAttempt:
			back, err = decode[attemptFrame](c, body)
		case framePing:
			back, err = decode[pingFrame](c, body)
		case frameBye:
			back, err = decode[byeFrame](c, body)
		case frameMutations:
			back, err = decode[mutationsFrame](c, body)
		case frameAck, frameApplied:
			back, err = decode[ackFrame](c, body)
		case frameProbe:
			back, err = decode[probeFrame](c, body)
		case frameClocks:
			back, err = decode[clocksFrame](c, body)
		case framePull:
			back, err = decode[pullFrame](c, body)
		case frameChunk:
			back, err = decode[chunkFrame](c, body)
		case frameVerdict:
			back, err = decode[verdictFrame](c, body)
		case frameShadow:
			back, err = decode[shadowFrame](c, body)
		case frameBeat:
			back, err = decode[beatFrame](c, body)
		case frameAskRetirements:
			back, err = decode[askRetirementsFrame](c, body)
		case frameRetirements:
			back, err = decode[retirementsFrame](c, body)
		case frameRetire:
			back, err = decode[retireFrame](c, body)
		case frameRetireReply:
			back, err = decode[retireReplyFrame](c, body)
		case frameSurvey:
			back, err = decode[surveyFrame](c, body)
		case frameSurveyed:
			back, err = decode[surveyedFrame](c, body)
		case frameInspect:
			back, err = decode[inspectFrame](c, body)
		case frameInspected:
			back, err = decode[inspectedFrame](c, body)
		case frameDisputed:
			back, err = decode[disputedFrame](c, body)
		case frameRefused:
			back, err = decode[refusedFrame](c, body)
		case frameAskObjects:
			back, err = decode[askObjectsFrame](c, body)
		case frameObjects:
			back, err = decode[objectsFrame](c, body)
		case frameQuery:
			back, err = decode[queryFrame](c, body)
		case framePrefixQuery:
			back, err = decode[prefixQueryFrame](c, body)
		case frameReply:
			back, err = decode[replyFrame](c, body)
		case frameEnded:
			back, err = decode[endedFrame](c, body)
		}
		require.NoError(t, err)
		require.Equal(t, g.msg, back, g.name)
	}
}

func TestFrameWithBytesAfterItsEndIsRefused(t *testing.T) {
	c := codec{record.NewCodec()}
	_, body, err := c.open(append(c.frame(frameBye, byeFrame{}), 0))
	require.NoError(t, err)
	_, err = decode[byeFrame](c, body)
	require.ErrorIs(t, err, errFrame)
}

func TestFrameOfAnotherProtocolVersionIsRefused(t *testing.T) {
	_, _, err := codec{record.NewCodec()}.open([]byte{protocolVersion + 1, byte(frameHello)})
	require.ErrorIs(t, err, errFrame)
}

func usualFrames(n uint64) (mutationsFrame, ackFrame) {
	groups := []mutationGroup{
		{Delta: []byte("of the catalogue")},
		{ID: catalogue.PartitionID{Table: "carts", Epoch: n, Index: 3}, Delta: make([]byte, min(n, 1<<16))},
		{ID: catalogue.PartitionID{Table: "carts", Epoch: n, Index: 15}, Delta: []byte("delta")},
	}
	return mutationsFrame{Sequence: n, Retirements: ^n, Groups: groups}, ackFrame{Acks: []frameAcked{{Sequence: n}, {Sequence: ^n}}}
}

// readAlike reports whether the fast decoder accepts a body. If so, the codec must decode it to the
// same value.
func readAlike[T any](t *testing.T, c record.Codec, read func([]byte) (T, bool), body []byte) bool {
	t.Helper()
	got, ok := read(body)
	if ok {
		want, err := record.Decode[T](c, body)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	return ok
}

func TestQuickFramesHaveTheBytesOfTheCodec(t *testing.T) {
	c := record.NewCodec()
	for _, n := range []uint64{0, 23, 24, 255, 256, 1<<16 - 1, 1 << 16, 1<<32 - 1, 1 << 32, math.MaxUint64} {
		mutations, acks := usualFrames(n)
		skipping := ackFrame{Acks: []frameAcked{{Sequence: n, Skipped: []int{0, 300}}}}
		for _, f := range []fastFrame{mutations, acks, skipping, mutationsFrame{}, ackFrame{}} {
			require.Equal(t, c.Encode(f), f.appendTo(nil))
		}
		require.True(t, readAlike(t, c, readMutations, c.Encode(mutations)))
		require.True(t, readAlike(t, c, readAcks, c.Encode(acks)))
	}
}

func TestQuickChunksAgreeWithTheCodec(t *testing.T) {
	c := record.NewCodec()
	id := catalogue.PartitionID{Table: "carts", Epoch: 300, Index: 15}
	usual := chunkFrame{ID: id, Xfer: 1 << 32, Step: 24, Retirements: math.MaxUint64, Answer: []byte("answer")}
	for _, f := range []chunkFrame{usual, {ID: id, Gone: true}, {Same: true}, {}} {
		require.Equal(t, c.Encode(f), f.appendTo(nil))
		require.Equal(t, f.Answer != nil, readAlike(t, c, readChunk, c.Encode(f)))
	}
	body := c.Encode(usual)
	for i := range body {
		require.False(t, readAlike(t, c, readChunk, body[:i]))
		for damaged := slices.Clone(body); damaged[i] != body[i]-1; {
			damaged[i]++
			readAlike(t, c, readChunk, damaged)
		}
	}
}

func TestQuickReadersTakeNothingThatTheCodecReadsOtherwise(t *testing.T) {
	testsize.SkipUnderRace(t)
	c := record.NewCodec()
	mutations, acks := usualFrames(2)
	for _, body := range [][]byte{c.Encode(mutations), c.Encode(acks)} {
		for i := range body {
			require.False(t, readAlike(t, c, readMutations, body[:i]) || readAlike(t, c, readAcks, body[:i]))
			for damaged := slices.Clone(body); damaged[i] != body[i]-1; {
				damaged[i]++
				readAlike(t, c, readMutations, damaged)
				readAlike(t, c, readAcks, damaged)
			}
		}
	}
}
