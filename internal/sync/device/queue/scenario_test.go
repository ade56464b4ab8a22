package queue_test

// The files in testdata/scenarios run against this queue and against that of the browser, in
// clients/javascript/test/offline-rules.test.js. A line is a command, and its result follows " -> ". After a change, run
// this test with -rewrite, which fills in the results, and read the difference. In differences.txt, the browser's own
// result follows " | browser: ".
//
//	scenario TEXT          start again; the copy has the value 10 for every key, and the clocks agree
//	copy KEY VALUE CONTEXT change the copy
//	handler                from now on, merge the fields of values such as "few,a,10": numbers add up, and a newer word wins
//	conflict KEY           the key is unresolved in the copy
//	put KEY VALUE [TTL]    VALUE "-" is a delete, and TTL is in seconds
//	move KEY NEW           put the shown value as NEW, and delete KEY
//	read NAME KEY          show a key, and keep its entry
//	save NAME VALUE NEW    save an entry, and keep the result
//	push                   show the next push: base>value @context, ID, number, watermark, and the other fields
//	answer ANSWER...       answer its writes with "later", the reason of a block, or a context that starts with "dot".
//	                       One that starts with "alone" has no majority, and "receipts_full" is "later" for that reason
//	ask [VERDICT...]       show the questions about kept writes, and answer the first of them
//	limit BYTES            restart with this limit of the pending writes
//	unsent                 the push has certainly had no effect
//	confirm, reconnect     the feed has all delivered writes; it connects again
//	needs                  show the delivered writes that the feed has to confirm
//	wait SECONDS           let time pass
//	restart [SECONDS]      load the queue, while the wall clock jumps
//	report SECONDS [WAIT]  the feed reports the cluster's time, for which a browser has waited WAIT seconds
//	announce SECONDS       it announces a send time
//	due, list              make refused writes due; show the undelivered ones
//	discard KEY, retry KEY decide about a blocked write

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

var (
	rewrite   = flag.Bool("rewrite", false, "write the results into the scenarios")
	scenarios = flag.String("scenarios", "testdata/scenarios/*.txt", "the files of scenarios to play") //nolint:gochecknoglobals // a flag
)

const browserResult = " | browser: "

func TestScenarios(t *testing.T) {
	paths, err := filepath.Glob(*scenarios)
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		want, err := os.ReadFile(path)
		require.NoError(t, err)
		got := play(t, string(want))
		if *rewrite {
			require.NoError(t, os.WriteFile(path, []byte(got), 0o600))
			continue
		}
		require.Equal(t, string(want), got, path)
	}
}

// play returns a file with the results that the queue gives.
func play(t *testing.T, text string) string {
	t.Helper()
	var p *player
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i], _, _ = strings.Cut(line, " -> ")
		switch words := append(strings.Fields(lines[i]), "", "", ""); words[0] {
		case "", "#":
		case "scenario":
			p = &player{device: newDevice(t), copies: map[string]queue.Copy{}, entries: map[string]queue.Save{}}
			p.commit(p.ObserveTime(epoch(), p.now))
		default:
			result := p.run(words[0], words[1:])
			p.mergeBlocked()
			if _, inBrowser, differs := strings.Cut(line, browserResult); differs {
				result = cmp.Or(result, "ok") + browserResult + inBrowser
			}
			if result != "" {
				lines[i] += " -> " + result
			}
		}
	}
	return strings.Join(lines, "\n")
}

type player struct {
	*device

	copies map[string]queue.Copy
	// entries has a save without a value for each entry that was read.
	entries map[string]queue.Save
	sent    push.Request
	// sendTime is stored with the copy, and so outlasts a restart.
	sendTime   int64
	numSaves   int
	hasHandler bool
}

func (p *player) run(command string, args []string) (result string) {
	number, _ := strconv.Atoi(args[0])
	seconds, key := time.Duration(number)*time.Second, kv.PendingKeys{Table: "stock", Key: args[0]}
	switch command {
	case "copy":
		p.copies[args[0]] = queue.Copy{TableID: 1, Exists: args[1] != "-", Value: []byte(args[1]), Context: args[2]}
		p.NoteCopyChanged(keyOf(args[0]))
	case "handler":
		p.hasHandler = true
	case "conflict":
		copied := p.editOf(args[0], "").Copy
		copied.IsUnresolved = true
		p.copies[args[0]] = copied
	case "put":
		p.put(args[0], args[1], args[2])
	case "move":
		p.put(args[1], p.read("", args[0]), "")
		del := p.editOf(args[0], "-")
		del.MovedTo = args[1]
		p.mustWrite(del)
	case "read":
		return p.read(args[0], args[1])
	case "save":
		p.saveEntry(args[0], args[1], args[2])
	case "push":
		p.commit(p.UseCopy(func(key queue.Key) queue.Copy { return p.editOf(key.Key, "").Copy }))
		p.sent = p.next()
		return joinAll(p.sent.Writes, func(w push.Write) string { return describeSent(w) + p.keptChecks(&w) })
	case "ask":
		return p.ask(args)
	case "limit":
		p.maxBytes = int64(number)
		p.restart()
	case "answer":
		p.answer(args)
	case "unsent":
		p.commit(p.NotApplied(p.sent.Writes...))
	case "confirm":
		p.confirmAll()
	case "reconnect":
		p.ForgetConfirmations()
		p.commit(p.ShowRetained())
	case "needs":
		return joinAll(slices.Collect(p.Deliveries()), func(d push.Delivery) string { return d.Key + " @" + d.Context })
	case "wait":
		p.pass(seconds)
	case "restart":
		p.now.Wall = p.now.Wall.Add(seconds)
		p.restart()
		p.ObserveSendTime("stock", p.sendTime)
	case "report":
		p.commit(p.ObserveTime(epoch().Add(seconds), p.now))
	case "announce":
		p.sendTime = epoch().Add(seconds).UnixMilli()
		p.ObserveSendTime("stock", p.sendTime)
	case "due":
		p.MakeAllDue()
	case "list":
		return joinAll(p.List(p.now), func(w kv.PendingWrite) string {
			return fmt.Sprint(w.Key, " ", valueText(w.Value, w.Deleted), " ", cmp.Or(string(w.Reason), string(w.State)))
		})
	case "discard":
		_, c := p.Discard(key)
		p.commit(c)
	case "retry":
		_, c := p.Retry(p.now, key)
		p.commit(c)
	default:
		p.t.Fatal("unknown command", command)
	}
	return ""
}

func (p *player) mergeBlocked() {
	if p.hasHandler {
		p.commit(p.MergeBlocked(func(key queue.Key) (queue.Copy, queue.Handler) { return p.editOf(key.Key, "").Copy, mergeFields }))
	}
}

func mergeFields(sides queue.Sides) (merged queue.Merged, isMerged bool) {
	split := func(value []byte) []string { return strings.Split(string(value), ",") }
	shown, fields, base := split(sides.Shown), split(sides.Saved), split(sides.Base)
	for i, field := range fields {
		switch number, err := strconv.Atoi(field); {
		case err == nil:
			fields[i] = strconv.Itoa(numberIn(shown[i]) + number - numberIn(base[i]))
		case field == base[i]:
			fields[i] = shown[i]
		case shown[i] != base[i] && shown[i] != field:
			merged.HasOverlap = true
		}
	}
	merged.Value = []byte(strings.Join(fields, ","))
	return merged, true
}

func (p *player) editOf(key, value string) queue.Edit {
	e := edit(key, strings.TrimPrefix(value, "-"))
	if changed, ok := p.copies[key]; ok {
		e.Copy = changed
	}
	return e
}

func (p *player) put(key, value, ttl string) {
	e := p.editOf(key, value)
	if seconds, err := strconv.Atoi(ttl); err == nil {
		e.TTL = new(time.Duration(seconds) * time.Second)
	}
	if !e.IsDelete || p.read("", key) != "-" { // a device drops the delete of an absent key before its queue sees it
		p.mustWrite(e)
	}
}

func (p *player) read(name, key string) string {
	copied := p.editOf(key, "").Copy
	value, isAbsent, context := copied.Value, !copied.Exists, copied.Context+issuer.CopySuffix(1)
	if shown, ok := p.Shown(keyOf(key)); ok {
		value, isAbsent, context = shown.Value, shown.IsDelete, shown.Context
	} else if isAbsent {
		context = issuer.AbsentContext(keyOf(key), 1)
	}
	p.entries[name] = queue.Save{Key: key, Context: context, Base: &value}
	return valueText(value, isAbsent)
}

func (p *player) saveEntry(name, value, result string) {
	seen := p.entries[name]
	s := queue.Save{Edit: p.editOf(seen.Key, value), Base: seen.Base, IsFirst: true}
	if p.hasHandler {
		s.Merge = queue.Handler(mergeFields).Value
	}
	p.numSaves++
	s.Context, s.IdempotencyKey, s.KeepsExpiry = seen.Context, strconv.Itoa(p.numSaves), true
	if shown, ok := p.Shown(keyOf(seen.Key)); ok {
		s.TTL = shown.TTL
	}
	p.entries[result] = queue.Save{Key: seen.Key, Context: p.mustSave(s).context, Base: &s.Value}
}

func (p *player) answer(words []string) {
	answers := make([]push.Answer, len(words))
	for i, word := range words {
		if strings.HasPrefix(word, "dot") {
			answers[i] = delivered(word)
			if word == "dotRestored" {
				answers[i].TableID = 2
			}
		} else if strings.HasPrefix(word, "alone") {
			answers[i] = delivered(word)
			answers[i].Reason = push.NoMajority
		} else if word == string(push.ReceiptsFull) {
			answers[i] = push.Answer{Outcome: push.Later, Reason: push.ReceiptsFull}
		} else if word != "later" {
			answers[i] = blocked(kv.BlockReason(word))
		}
	}
	p.commit(p.Answer(p.now, p.sent, answers))
}

func (p *player) ask(verdicts []string) string {
	questions := p.Kept(lost.MaxEntries)
	var answers []lost.Answer
	for _, verdict := range verdicts[:slices.Index(verdicts, "")] {
		answers = append(answers, lost.Answer{Verdict: lost.Verdict(verdict)})
	}
	p.commit(p.DecideKept(questions, answers))
	return joinAll(questions, func(e lost.Entry) string { return string(e.Key) + " @" + e.Context })
}

func (p *player) keptChecks(w *push.Write) string {
	checks := p.Checks(w)
	if !checks.IsResent {
		checks = push.Checks{After: checks.After}
	}
	checks.Seen = nil // the browser names the same read by other contexts, because it folds its writes
	return checks.Suffix()
}

func describeSent(w push.Write) string {
	first := uint64(epoch().UnixMicro()) - 1
	text := fmt.Sprintf("%s %s>%s @%s id%d #%d mark%d", w.Key, valueText(w.Base, w.IsNew), valueText(w.Value, w.IsDelete),
		w.Context, w.Device[0], w.Number-first, w.Mark-first)
	if at := w.EditTime.Sub(epoch()); at != 0 {
		text += fmt.Sprint(" edited", int(at.Seconds()))
	}
	if w.SendTime != 0 {
		text += fmt.Sprint(" sent", w.SendTime/1000-epoch().Unix())
	}
	if w.TTL != nil {
		text += fmt.Sprint(" ttl", int(w.TTL.Seconds()))
	}
	if !w.KeepsExpiry && !w.IsDelete {
		text += " sets-expiry"
	}
	return text
}

func valueText(value []byte, isAbsent bool) string {
	if isAbsent {
		return "-"
	}
	return string(value)
}

func joinAll[T any](all []T, describe func(T) string) string {
	texts := make([]string, len(all))
	for i, one := range all {
		texts[i] = describe(one)
	}
	return cmp.Or(strings.Join(texts, "; "), "none")
}
