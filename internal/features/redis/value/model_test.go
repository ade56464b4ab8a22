package value_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// side is one side of a network split, with its version of one key.
type side struct {
	origin uint64
	stored *value.Stored
	// horizon and deletion are as in value.Author.
	horizon  clock.Timestamp
	deletion value.Deletion
}

func at(millis int64) clock.Timestamp { return clock.TimestampOf(time.UnixMilli(millis)) }

func (s side) value() value.Value {
	if s.stored == nil {
		return value.Value{}
	}
	return value.Decode(*s.stored)
}

// do runs commands such as "hset f 1; expire 90" at a time in milliseconds, each as a version. Like
// Redis, it skips those that do not apply to the key.
func (s side) do(now int64, commands string) side {
	for command := range strings.SplitSeq(commands, ";") {
		by, v := value.Author{Origin: s.origin, Stamp: at(now), Horizon: s.horizon, Deletion: s.deletion}, s.value()
		if s.stored != nil {
			by.Stamp = max(by.Stamp, s.stored.Stamp+1)
		}
		if v.ExpireAt(now); apply(&v, by, append(strings.Fields(command), "", "", "")) {
			s.stored = new(v.Encode())
			s.stored.Stamp = by.Stamp
		}
	}
	return s
}

func apply(v *value.Value, by value.Author, args []string) bool {
	name, isAbsent := []byte(args[1]), !v.Exists()
	n, _ := strconv.ParseInt(args[1], 10, 64)
	switch verb := args[0]; {
	case verb == "set" && args[1] == "0":
		v.SetZero(by)
	case verb == "set":
		*v = value.NewString(name)
	case verb == "del" && !isAbsent:
		v.Delete(by)
	case verb == "expire" && !isAbsent:
		v.Expires = n
	case verb == "incr":
		return increment(v, by, args[1])
	case verb == "float":
		v.CountTo(by, value.AddFloats(v.Float(), value.ParseFloat(name)))
	case verb == "hfloat":
		field := v.Field(name)
		field.CountTo(by, value.AddFloats(field.Float(), value.ParseFloat([]byte(args[2]))))
		v.SetField(by, value.Hash, name, field)
	case verb == "hset" && (isAbsent || v.Kind == value.Hash):
		v.SetField(by, value.Hash, name, value.NewString([]byte(args[2])))
	case verb == "hincr" && (isAbsent || v.Kind == value.Hash):
		if field := v.Field(name); increment(&field, by, args[2]) {
			v.SetField(by, value.Hash, name, field)
		}
	case verb == "sadd" && (isAbsent || v.Kind == value.Set):
		v.SetField(by, value.Set, name, value.NewString(nil))
	default:
		return verb == "remove" && v.RemoveField(name)
	}
	return true
}

func increment(v *value.Value, by value.Author, amount string) (fits bool) {
	if _, isNumber := v.Number(); isNumber || !v.Exists() {
		n, _ := strconv.ParseInt(amount, 10, 64)
		_, fits = v.Add(by, n)
	}
	return fits
}

func valuesOf(sides ...side) (values []value.Value) {
	for _, s := range sides {
		if s.stored != nil {
			values = append(values, s.value())
		}
	}
	return values
}

// merge returns the first side after it has stored the merge of all.
func merge(sides ...side) side {
	out := sides[0]
	if values := valuesOf(sides...); len(values) > 0 {
		out.stored = new(new(value.Merge(values)).Encode())
	}
	for _, s := range sides {
		if s.stored != nil && !out.stored.IsDeleted {
			out.stored.Stamp = max(out.stored.Stamp, s.stored.Stamp)
		}
	}
	return out
}

func (s side) String() string { return show(s.value()) }

func show(v value.Value) string {
	switch text, _ := v.Display(); {
	case !v.Exists():
		return "absent"
	case v.Expires != 0:
		return fmt.Sprintf("%s until %d", text, v.Expires)
	default:
		return string(text)
	}
}

// split runs commands before a network split, and then on each side in turn.
func split(before string, commands ...string) (base side, sides []side) {
	return splitWith(value.LeaveTombstone, before, commands...)
}

func splitWith(deletion value.Deletion, before string, commands ...string) (base side, sides []side) {
	base = side{origin: 10, deletion: deletion}.do(1, before)
	for i, c := range commands {
		sides = append(sides, side{origin: uint64(10 + i), stored: base.stored, deletion: deletion}.do(int64(10*(i+1)), c))
	}
	return base, sides
}

func TestEachDocumentedConflictHasItsResult(t *testing.T) {
	for _, row := range []struct{ before, one, other, want, wantIfOneIsLater string }{
		{"set a", "set b", "set c", "c", "b"},
		{"hset f a", "hset f b", "hset f c", `{"f":"c"}`, `{"f":"b"}`},
		{"set a", "set b", "del", "absent", "b"},
		{"set a", "del", "expire 90", "absent", ""},
		{"set 1", "del", "incr 1", "absent", ""},
		{"hset f a", "del", "hset g b", "absent", ""},
		{"sadd x", "del", "sadd y", "absent", ""},
		{"set a", "set b; expire 50", "expire 90", "b until 50", ""},
		{"incr 5; expire 90", "set 100", "incr 1", "100", ""},
		{"", "incr 3", "incr 4", "7", ""},
		{"set 10", "incr 3", "incr 4", "17", ""},
		{"set 10", "incr 3", "expire 90", "13", ""},
		{"incr 10", "incr 3; incr -1", "incr 4", "16", ""},
		{"hset n 10", "hincr n 3", "hincr n 4", `{"n":"17"}`, ""},
		{"hset f a; hset g a", "hset f b; remove g", "hset h c", `{"f":"b","h":"c"}`, ""},
		{"hset x a", "remove x", "hset x a", `{"x":"a"}`, ""},
		{"sadd x", "remove x", "sadd x", `["x"]`, ""},
		{"sadd x", "remove x", "sadd y", `["y"]`, ""},
		{"sadd x", "remove x; sadd z", "sadd y", `["y","z"]`, ""},
		{"set a", "expire 50", "expire 90", "a until 90", ""},
		{"set a; expire 70", "expire 0", "expire 90", "a", ""},
		{"", "sadd x", "hset f a", `{"f":"a"}`, `["x"]`},
		{"incr 5; expire 15", "incr 1", "incr 1", "1", ""},
		{"", "incr 9223372036854775807", "incr 1", "9223372036854775807", ""},
	} {
		_, sides := split(row.before, row.one, row.other)
		require.Equal(t, row.want, merge(sides...).String(), "%+v", row)
		if _, sides = split(row.before, row.other, row.one); row.wantIfOneIsLater != "" {
			row.want = row.wantIfOneIsLater
		}
		require.Equal(t, row.want, merge(sides...).String(), "%+v in the other order", row)
	}
}

func TestAStoredMergeTreatsAThirdSideAsAllThreeAtOnceWould(t *testing.T) {
	_, s := split("", "sadd early", "set x; del", "sadd late")
	require.Equal(t, `["late"]`, merge(merge(s[0], s[2]), s[1]).String())

	_, s = split("hset other a", "hset f early", "hset f late")
	remover := side{origin: 12, stored: s[1].stored}.do(30, "remove f")
	require.JSONEq(t, `{"f":"early","other":"a"}`, merge(merge(s...), remover).String())
}

func TestAKeyThatExpiredOnOneSideKeepsItsFieldsOnTheOther(t *testing.T) {
	base, _ := split("hset f a; expire 15")
	require.JSONEq(t, `{"f":"a","g":"b"}`, merge(side{origin: 11, stored: base.stored}.do(10, "expire 0"), base.do(20, "hset g b")).String())
}

// history lets three sides write and exchange their states at random. Their clocks are often equal,
// and sometimes go back.
func history(r *rand.Rand, verbs []string, each func(i int, command string)) []side {
	sides := []side{{origin: 10}, {origin: 11}, {origin: 12}}
	for step := range int64(4 + r.IntN(30)) {
		i := r.IntN(3)
		if r.IntN(4) == 0 {
			from := r.IntN(3)
			sides[i] = merge(sides[i], sides[from])
			each(i, fmt.Sprint("merge ", from))
			continue
		}
		words := []string{"1", "2", "-3", "x"}
		command := strings.Join([]string{verbs[r.IntN(len(verbs))], words[r.IntN(4)], words[r.IntN(4)]}, " ")
		sides[i] = sides[i].do(1+step/2+r.Int64N(3), command)
		each(i, command)
	}
	return sides
}

func TestMergeIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	all := strings.Fields("set del incr incr hset hincr hset sadd sadd remove remove")
	for seed := range testsize.Pick[uint64](3000, 30_000) {
		r := rand.New(rand.NewPCG(seed, 0))
		verbs := slices.DeleteFunc(slices.Clone(all), func(verb string) bool { return verb != "remove" && r.IntN(2) == 0 })
		s := history(r, verbs, func(int, string) {})
		a, b, c := s[0], s[1], s[2]
		want := merge(a, b, c)
		for _, got := range []side{merge(merge(a, b), c), merge(a, merge(b, c)), merge(merge(a, c), merge(b, c)), merge(want, a), merge(want, want)} {
			require.Equal(t, want.String(), got.String(), "seed %d", seed)
			require.Equal(t, want.value().Cleared, got.value().Cleared, "seed %d", seed)
		}
		// With expiry times, all nodes must still agree on the same siblings.
		a, b = a.do(1, fmt.Sprint("expire ", r.IntN(30))), b.do(1, fmt.Sprint("expire ", r.IntN(30)))
		for _, got := range []side{merge(c, b, a), merge(b, a, c), merge(a, b, c, b)} {
			require.Equal(t, merge(a, b, c).stored, got.stored, "seed %d", seed)
		}
	}
}

func TestEveryIncrementCountsOnce(t *testing.T) {
	for seed := range uint64(500) {
		for verb, format := range map[string]string{"incr": "%d", "hincr n": `{"n":"%d"}`} {
			sum := 0
			sides := history(rand.New(rand.NewPCG(seed, 0)), []string{verb}, func(_ int, command string) {
				if rest, ok := strings.CutPrefix(command, verb); ok {
					n, _ := strconv.Atoi(strings.Fields(rest)[0])
					sum += n
				}
			})
			require.Equal(t, fmt.Sprintf(format, sum), merge(sides...).do(99, verb+" 0").String(), "seed %d", seed)
		}
	}
}

// The reference keeps every addition for ever, and marks those that a removal has seen.
func TestAMemberStaysUnlessARemovalHasSeenEachOfItsAdditions(t *testing.T) {
	for seed := range uint64(1000) {
		var additions []string
		var seen [3]uint64
		var removed uint64
		byName := map[string]uint64{}
		sides := history(rand.New(rand.NewPCG(seed, 0)), []string{"sadd", "remove"}, func(i int, command string) {
			switch words := strings.Fields(command); words[0] {
			case "merge":
				seen[i] |= seen[words[1][0]-'0']
			case "sadd":
				seen[i], byName[words[1]] = seen[i]|1<<len(additions), byName[words[1]]|1<<len(additions)
				additions = append(additions, words[1])
			default:
				removed |= seen[i] & byName[words[1]]
			}
		})
		merged := merge(sides...).value()
		for name, added := range byName {
			require.Equal(t, added&^removed != 0, merged.Field([]byte(name)).Kind != value.Absent, "seed %d, %s", seed, name)
		}
	}
}

func TestManyIncarnationsKeepAValueSmallAndExact(t *testing.T) {
	counter, hash := side{}.do(1, "set 1000"), side{origin: 9}.do(1, "hset kept a")
	for i := range int64(200) {
		restarted := func(s side) side { return side{origin: uint64(10 + i), stored: s.stored, horizon: at(i)} }
		counter = merge(restarted(counter).do(2+i, "incr 1"), side{origin: 5, stored: counter.stored}.do(2+i, "incr 2"))
		hash = restarted(hash).do(2+i, "hset f b")
	}
	require.Equal(t, "1600", counter.String())
	require.JSONEq(t, `{"f":"b","kept":"a"}`, hash.String())
	require.Less(t, len(counter.stored.Bytes), 1500)
	require.Less(t, len(hash.stored.Bytes), 800)
}

func TestAMemberRemovedDuringASplitStaysRemovedAfterManyIncarnations(t *testing.T) {
	other := side{origin: 3, stored: side{origin: 2}.do(10, "sadd busy").stored}.do(20, "sadd removed")
	home := other.do(40, "remove removed")
	for i := range int64(40) { // the horizon has stopped at the split
		home = side{origin: uint64(10 + i), stored: home.stored, horizon: at(30)}.do(50+i, "sadd busy")
	}
	require.JSONEq(t, `["busy"]`, merge(home, other).String())
}

func TestALineThatOverflowsDoesNotChangeTheSum(t *testing.T) {
	s := side{origin: 10}.do(1, fmt.Sprintf("set %d; incr %d; incr 5", math.MinInt64, math.MaxInt64))
	require.Equal(t, "4", s.String())
}

func TestAHandlerDecidesOnlyBetweenStringsThatBothSidesSet(t *testing.T) {
	join := func(c value.Conflict) (value.Value, bool) {
		return value.NewString(fmt.Appendf(nil, "%s(%s)%s+%s", strings.TrimPrefix(c.KeySuffix, "\x00"), show(*c.Base), c.Sides[0].Text(), c.Sides[1].Text())), true
	}
	for _, row := range [][4]string{
		{"set a", "set b; expire 90", "set c; expire 50", "(a)b+c until 90"},
		{"set a", "del", "set c", "(a)+c"},
		{"", "set b", "set c", "(absent)b+c"},
		{"set a", "set b", "expire 90", "b"},
		{"set a", "del", "expire 90", "absent"},
		{"set 1", "set 5", "incr 1", "5"},
		{"hset f a", "hset f b; hset g x; hincr n 1", "hset f c; hset g x; hincr n 1", `{"f":"f(a)b+c","g":"x","n":"2"}`},
	} {
		base, sides := split(row[0], row[1], row[2])
		got, isDecided := value.Resolve(valuesOf(sides...), new(base.value()), join)
		require.True(t, isDecided)
		require.Equal(t, row[3], show(got))
		require.Equal(t, strings.Contains(row[3], "+"), value.NeedsHandler(valuesOf(sides...), new(base.value())))
		require.Equal(t, row[3], merge(side{stored: new(got.Encode())}, sides[0], sides[1]).String(), "a stored verdict replaces the siblings")
	}
}

func FuzzDecode(f *testing.F) {
	_, sides := split("", "set a; expire 99", "set 1; incr 1", "hset f a; hincr g 1; hset h b", "sadd x")
	for _, deletion := range []value.Deletion{value.EndGenerations, value.RemoveSeen} {
		_, deleted := splitWith(deletion, "", "incr 1; del", "incr 1; set 0; incr 1", "sadd x; del; sadd y")
		sides = append(sides, deleted...)
	}
	for _, s := range sides {
		f.Add(s.stored.Bytes)
	}
	f.Fuzz(func(t *testing.T, stored []byte) {
		escaped := side{stored: &value.Stored{Bytes: value.Escape(stored)}}
		require.Equal(t, string(stored), escaped.String())

		before := string(stored)
		damaged := side{origin: 10, stored: &value.Stored{Bytes: stored, Stamp: 1}, horizon: at(40), deletion: value.Deletion(len(stored) % 3)}
		for _, s := range sides {
			_ = merge(s, damaged, damaged.do(50, "incr 1; hincr g 1; hset a b; remove f; sadd y"), damaged.do(50, "del; set 0")).String()
			value.NeedsHandler(valuesOf(s, damaged), nil)
		}
		require.Equal(t, before, string(stored))
	})
}
