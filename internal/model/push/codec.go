package push

// A request is a list of writes, and its response a list of answers in the same order. Both travel in
// the envelope of envelope.go. Numbers are varints, and texts have their length before them.
//
// The link may be slow, so a write has only what distinguishes it from the one before:
//
//	flags                       one byte; see the constants below
//	extension                   one byte, if hasExtension: the encoding plus hasSendTime, and never zero.
//	device ID                   16 bytes, if hasDevice
//	table, table ID             if hasTable
//	number, watermark           differences from those of the previous write
//	key, context, value
//	base                        the lengths of its common prefix and suffix with the value, and the rest
//	time to live                in nanoseconds, if hasTTL
//	edit time                   seconds since the previous one, and nanoseconds, if hasEditTime
//	expiry time                 Unix seconds and nanoseconds, if hasExpiry
//	send time                   milliseconds since the previous one, or since 1970, if hasSendTime; signed
//
// An answer has its outcome in one byte, and then its context, table ID, reason and message.

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/kv"
)

// The flags of a write.
const (
	isDelete = 1 << iota
	isNew
	hasDevice
	hasTable
	hasTTL
	hasEditTime
	hasExpiry
	hasExtension
)

// hasSendTime is a flag in the extension of a write.
const hasSendTime = 0x80

// maxTableBytes limits the name of a table, which the following writes repeat for free.
const maxTableBytes = 1 << 10

// Encode returns the request as it is sent.
func (r Request) Encode() []byte {
	b := binary.AppendUvarint(nil, uint64(len(r.Writes)))
	var last previous
	for i := range r.Writes {
		b = last.appendWrite(b, &r.Writes[i])
	}
	return wrap(b)
}

// DecodeRequest is the inverse of Encode. The result shares no memory with b, and [DecodingBytes] says
// how much the call takes. Errors: ErrMalformed, ErrVersion.
func DecodeRequest(b []byte) (Request, error) {
	p := unwrap(b)
	writes := make([]Write, p.UpTo(MaxWrites))
	var last previous
	for i := range writes {
		writes[i] = last.parseWrite(p)
	}
	if err := p.End(); err != nil {
		return Request{}, err
	}
	return Request{Writes: writes}, nil
}

// EncodeAnswers returns the response to a request.
func EncodeAnswers(answers []Answer) []byte {
	b := binary.AppendUvarint(nil, uint64(len(answers)))
	for _, a := range answers {
		b = binary.AppendUvarint(varfield.AppendText(append(b, byte(a.Outcome)), a.Context), a.TableID)
		b = varfield.AppendText(varfield.AppendText(b, a.Reason), a.Message)
	}
	return wrap(b)
}

// DecodeAnswers is the inverse of EncodeAnswers. Errors: ErrMalformed, ErrVersion.
func DecodeAnswers(b []byte) ([]Answer, error) {
	p := unwrap(b)
	answers := make([]Answer, p.UpTo(MaxWrites))
	for i := range answers {
		a := Answer{Outcome: Outcome(p.Byte()), Context: p.Text(), TableID: p.Number(), Reason: kv.BlockReason(p.Text()), Message: p.Text()}
		p.Need(a.Outcome >= Delivered && a.Outcome <= Unexpanded)
		answers[i] = a
	}
	if err := p.End(); err != nil {
		return nil, err
	}
	return answers, nil
}

// previous has the fields that a write is encoded relative to. Differences wrap around.
type previous struct {
	device            DeviceID
	table             string
	tableID           uint64
	number, watermark uint64
	editSeconds       int64
	sendTime          int64
}

func (last *previous) appendWrite(b []byte, w *Write) []byte {
	flags := varfield.FlagIf(w.IsDelete, isDelete) | varfield.FlagIf(w.IsNew, isNew) | varfield.FlagIf(w.Device != last.device, hasDevice) |
		varfield.FlagIf(w.Table != last.table || w.TableID != last.tableID, hasTable) |
		varfield.FlagIf(w.TTL != nil, hasTTL) | varfield.FlagIf(!w.EditTime.IsZero(), hasEditTime) | varfield.FlagIf(!w.Expires.IsZero(), hasExpiry)
	if extension := byte(w.Encoding) | varfield.FlagIf(w.SendTime != 0, hasSendTime); extension == 0 {
		b = append(b, flags)
	} else {
		b = append(b, flags|hasExtension, extension)
	}
	if flags&hasDevice != 0 {
		b = append(b, w.Device[:]...)
	}
	if flags&hasTable != 0 {
		b = binary.AppendUvarint(varfield.AppendText(b, w.Table), w.TableID)
	}
	b = binary.AppendVarint(binary.AppendVarint(b, int64(w.Number-last.number)), int64(w.Mark-last.watermark))
	b = appendBase(varfield.AppendText(varfield.AppendText(varfield.AppendText(b, w.Key), w.Context), w.Value), w.Base, w.Value)
	if flags&hasTTL != 0 {
		b = binary.AppendVarint(b, int64(*w.TTL))
	}
	if flags&hasEditTime != 0 {
		b, last.editSeconds = appendTime(b, w.EditTime, last.editSeconds), w.EditTime.Unix()
	}
	if flags&hasExpiry != 0 {
		b = appendTime(b, w.Expires, 0)
	}
	if w.SendTime != 0 {
		b, last.sendTime = binary.AppendVarint(b, w.SendTime-last.sendTime), w.SendTime
	}
	last.device, last.table, last.tableID, last.number, last.watermark = w.Device, w.Table, w.TableID, w.Number, w.Mark
	return b
}

func (last *previous) parseWrite(p *varfield.Parser) Write {
	flags, extension := p.Byte(), byte(0)
	if flags&hasExtension != 0 {
		extension = p.Byte()
		p.Need(extension != 0)
	}
	encoding := Encoding(extension &^ hasSendTime)
	p.Need(encoding <= PatchedValue)
	if flags&hasDevice != 0 {
		copy(last.device[:], p.Take(uint64(len(last.device))))
	}
	if flags&hasTable != 0 {
		last.table, last.tableID = p.Text(), p.Number()
		p.Need(len(last.table) <= maxTableBytes)
	}
	last.number += uint64(p.Signed())
	last.watermark += uint64(p.Signed())
	w := Write{
		Device: last.device, Number: last.number, Mark: last.watermark, Table: last.table, TableID: last.tableID,
		IsDelete: flags&isDelete != 0, IsNew: flags&isNew != 0, Encoding: encoding,
		Key: p.Text(), Context: p.Text(), Value: slices.Concat(p.Take(p.Number())),
	}
	w.Base = parseBase(p, w.Value)
	if flags&hasTTL != 0 {
		w.TTL = new(time.Duration(p.Signed()))
	}
	if flags&hasEditTime != 0 {
		w.EditTime = parseTime(p, last.editSeconds)
		last.editSeconds = w.EditTime.Unix()
	}
	if flags&hasExpiry != 0 {
		w.Expires = parseTime(p, 0)
	}
	if extension&hasSendTime != 0 {
		last.sendTime += p.Signed()
		w.SendTime = last.sendTime
		p.Need(w.SendTime > 0)
	}
	return w.withEmptyValues()
}

// appendTime encodes a time relative to a Unix time in seconds.
func appendTime(b []byte, t time.Time, since int64) []byte {
	return binary.AppendUvarint(binary.AppendVarint(b, t.Unix()-since), uint64(t.Nanosecond()))
}

func parseTime(p *varfield.Parser, since int64) time.Time {
	seconds, nanos := since+p.Signed(), p.Number()
	p.Need(nanos < uint64(time.Second))
	return time.Unix(seconds, int64(nanos)).UTC()
}

// withEmptyValues makes Value and Base nil only if the write has none, since the encoding does not
// distinguish nil from empty.
func (w Write) withEmptyValues() Write {
	if w.Value == nil && !w.IsDelete {
		w.Value = []byte{}
	}
	if w.Base == nil && !w.IsNew {
		w.Base = []byte{}
	}
	return w
}

// appendBase leaves out what the base shares with the value at both ends. Compression would not find
// that in a value that is larger than its window.
func appendBase(b, base, value []byte) []byte {
	shortest, prefix, suffix := min(len(base), len(value)), 0, 0
	for prefix < shortest && base[prefix] == value[prefix] {
		prefix++
	}
	for prefix+suffix < shortest && base[len(base)-1-suffix] == value[len(value)-1-suffix] {
		suffix++
	}
	return varfield.AppendText(binary.AppendUvarint(binary.AppendUvarint(b, uint64(prefix)), uint64(suffix)), base[prefix:len(base)-suffix])
}

func parseBase(p *varfield.Parser, value []byte) []byte {
	prefix, suffix, middle, size := p.Number(), p.Number(), p.Take(p.Number()), uint64(len(value))
	if !p.Need(prefix <= size && suffix <= size-prefix) {
		return nil
	}
	return slices.Concat(value[:prefix], middle, value[size-suffix:])
}
