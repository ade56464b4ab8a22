package queue_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// values describes the undelivered writes.
func (d *device) values() string {
	var all []string
	for _, w := range d.List(d.now) {
		all = append(all, w.Key+"="+string(w.Value))
	}
	return strings.Join(all, " ")
}

func TestEditsAreCombinedOnlyWithinAMinuteOfTheFirst(t *testing.T) {
	d := newDevice(t)
	for i := range 6 {
		d.mustWrite(edit("tea", strconv.Itoa(i)))
		d.pass(25 * time.Second)
	}
	equal(t, "the writes", d.values(), "tea=2 tea=5")
}

func TestWhichEditsLeaveAWrite(t *testing.T) {
	with := func(value string, change func(*queue.Edit)) queue.Edit {
		e := edit("tea", value)
		change(&e)
		return e
	}
	put := func(value string) queue.Edit { return edit("tea", value) }
	ttl := func(e *queue.Edit) { e.TTL = new(time.Hour) }
	expiring := func(e *queue.Edit) { e.Copy.Expires = epoch().Add(day) }
	kept := func(e *queue.Edit) { e.Copy.Expires, e.Expires = epoch().Add(day), epoch().Add(day) }
	absent := func(e *queue.Edit) { e.Copy.Exists = false }
	unresolved := func(e *queue.Edit) { e.Copy.IsUnresolved = true }
	for name, tc := range map[string]struct {
		edits []queue.Edit
		want  string
	}{
		"the same value":               {[]queue.Edit{put("10")}, ""},
		"with the same expiry time":    {[]queue.Edit{with("10", kept)}, ""},
		"with a time to live":          {[]queue.Edit{with("10", ttl)}, "tea=10"},
		"with the table's":             {[]queue.Edit{with("10", func(e *queue.Edit) { e.HasDefaultTTL = true })}, "tea=10"},
		"without its expiry time":      {[]queue.Edit{with("10", expiring)}, "tea=10"},
		"of an unresolved key":         {[]queue.Edit{with("10", unresolved)}, "tea=10"},
		"an undone put":                {[]queue.Edit{put("9"), put("8"), put("10")}, ""},
		"that keeps the expiry time":   {[]queue.Edit{with("9", kept), with("10", kept)}, ""},
		"that removes the expiry time": {[]queue.Edit{with("9", expiring), with("10", expiring)}, "tea=10"},
		"that ends a conflict":         {[]queue.Edit{with("9", unresolved), put("10")}, "tea=10"},
		"an undone delete":             {[]queue.Edit{put(""), put("10")}, ""},
		"an undone creation":           {[]queue.Edit{with("1", absent), put("")}, ""},
		"a creation and a put":         {[]queue.Edit{with("1", absent), put("2")}, "tea=1 tea=2"},
		"a put and a delete":           {[]queue.Edit{put("9"), put("")}, "tea=9 tea="},
		"a delete and a creation":      {[]queue.Edit{put(""), put("9")}, "tea= tea=9"},
		"a heartbeat":                  {[]queue.Edit{with("1", ttl), with("2", ttl)}, "tea=2"},
		"two expiry times":             {[]queue.Edit{with("1", ttl), put("2")}, "tea=1 tea=2"},
	} {
		d := newDevice(t)
		for _, e := range tc.edits {
			d.mustWrite(e)
		}
		d.restart()
		equal(t, name, d.values(), tc.want)
	}
}

func TestSaveThatLeavesNoWriteCanBeRepeatedAndContinued(t *testing.T) {
	d := newDevice(t)
	undo := saveOf(d.mustSave(saveOf(ten(), "7")), "10")
	undone := d.mustSave(undo)
	equal(t, "the repetition", d.mustSave(retryOf(undo, time.Second)), undone)
	unchanged := d.mustSave(merged(saveOf(ten(), "10")))
	equal(t, "the writes", d.values(), "")
	d.mustSave(merged(saveOf(unchanged, "9")))
	d.push("tea 10>9 @copy id1 #2 mark2")
}

func TestFullQueueCombinesItsOldestWritesThatAreNotSent(t *testing.T) {
	d := newDevice(t)
	d.maxBytes = 5 * 143
	d.restart()
	write := func(key, value string) {
		d.mustWrite(edit(key, value))
		d.pass(time.Hour)
	}
	write("tea", "1")
	d.next()
	for _, value := range []string{"2", "", "4", "5", "6"} {
		write("tea", value)
	}
	equal(t, "the writes", d.values(), "tea=1 tea= tea=4 tea=5 tea=6")
	write("jam", "1")
	write("jam", "2")
	equal(t, "the writes", d.values(), "tea=1 tea=5 tea=6 jam=1 jam=2")
	write("oil", "1")
	write("ham", "1")
	equal(t, "the writes", d.values(), "tea=1 tea=6 jam=2 oil=1 ham=1")
	write("ham", "2")
	wantError(t, d.write(edit("egg", "1")), kv.ErrOverloaded)
	d.restart()
	equal(t, "the writes", d.values(), "tea=1 tea=6 jam=2 oil=1 ham=2")
}

func TestSavesKeepTheirBasesWhenAFullQueueCombinesWrites(t *testing.T) {
	d := newDevice(t)
	d.maxBytes = 4 * 143
	d.restart()
	seven := d.mustSave(saveOf(ten(), "7"))
	d.pass(time.Hour)
	six := d.mustSave(saveOf(seven, "6"))
	d.mustSave(saveOf(seven, "5"))
	d.mustSave(saveOf(six, "4"))
	d.mustWrite(edit("jam", "1"))
	d.restart()
	request := d.next()
	equal(t, "the combined write", string(request.Writes[0].Base)+">"+string(request.Writes[0].Value), "10>6")
	d.commit(d.Answer(d.now, request, []push.Answer{delivered("dot6"), delivered("jam")}))
	d.confirmAll()
	equal(t, "the context of the save from 7", d.deliverNext(), "")
	equal(t, "the context of the save from 6", d.deliverNext(), "dot6")
}

// deliverNext delivers a push of one write, and returns its context.
func (d *device) deliverNext() string {
	request := d.next()
	d.commit(d.Answer(d.now, request, []push.Answer{delivered("dot")}))
	return request.Writes[0].Context
}

func TestSaveOfACombinedWriteAwaitsTheOneThatHasItsEdit(t *testing.T) {
	d := chained(t, "9", "8")
	eight := entry{"8", d.shown("tea").Context}
	d.maxBytes = 300
	d.restart()
	d.mustWrite(edit("tea", "7"))
	d.maxBytes = 0
	d.restart()
	d.mustSave(saveOf(eight, "5"))
	d.push("tea 10>8 @copy id1 #1 mark1", delivered("dot1"))
	d.push("tea 8>7 @dot1 id1 #3 mark3", delivered("dot2"))
	d.push("")
	d.confirmAll()
	d.push("tea 8>5 @(rebase) id1 #4 mark4")
}
