// A counter that goes up and down: one line for each counting client, `NAME PLUS MINUS`, sums of all that it added and took. Only that client changes
// its line, and both numbers only grow, so the larger number is the later one. The counter is the sum of PLUS less that of MINUS.
//
// Nodes count too, on lines whose names begin with @, and a value may be a plain number. README.md has the rules; they are those of the Go package
// internal/base/counter, and both must give the same bytes.
#include "kvnode.hpp"

using kvnode::Buffer, kvnode::Bytes, kvnode::Conflict, kvnode::List, kvnode::Verdict, kvnode::Version;

struct Line {
	Bytes name;
	uint64_t plus, minus;
	uint64_t head; // see sort

	// raise takes the larger numbers.
	void raise(const Line &to) {
		if (to.plus > plus) plus = to.plus;
		if (to.minus > minus) minus = to.minus;
	}
};

// parse reads one line; false when it is none.
static bool parse(Bytes text, Line &line) {
	line.name = text.cut(' ');
	Bytes plus = text.cut(' ');
	return !line.name.empty() && plus.number(line.plus) && text.number(line.minus);
}

// The most that the versions and their base may have together.
constexpr uint32_t max_bytes = 32 << 20;

// The shortest line, with its end.
constexpr uint32_t min_line = sizeof "a 0 0\n" - 1;

// collect appends the lines of a value; false when one is none.
static bool collect(Bytes value, List<Line> &lines) {
	while (!value.empty()) {
		Line line;
		Bytes text = value.cut('\n');
		if (!text.empty() && (!parse(text, line) || !lines.push(line))) return false;
	}
	return true;
}

// The lengths of a stamp in a name, of `@set.` and `@old.`, of such a name, and of `@BORN.ORIGIN`.
constexpr uint32_t stamp_bytes = 16, prefix_bytes = 5, mark_bytes = prefix_bytes + stamp_bytes, home_bytes = 2 * (1 + stamp_bytes);

static bool is_space(uint8_t c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

// parse_plain reads a signed number of 64 bits, which may have white space round it; false when it is none.
static bool parse_plain(Bytes text, Line &line) {
	while (!text.empty() && is_space(text[text.size - 1])) text.size--;
	if (text.empty()) return false;
	while (is_space(text[0])) text.data++, text.size--;
	bool negative = text[0] == '-';
	if (negative || text[0] == '+') text.data++, text.size--;
	uint64_t n;
	if (!text.number(n) || n > uint64_t(INT64_MAX) + negative) return false;
	line.plus = negative ? 0 : n, line.minus = negative ? n : 0;
	return true;
}

// read appends the lines of a version; false when it is no counter. A plain number is the line `@set.TIME`, whose name is kept in names.
static bool read(Version v, List<Line> &lines, List<uint8_t> &names) {
	Line line;
	if (!parse_plain(v.value(), line)) return collect(v.value(), lines);
	line.name = Bytes(names.end(), mark_bytes);
	names.append(Bytes("@set.").data, prefix_bytes);
	for (uint32_t i = stamp_bytes; i-- > 0;) names.push("0123456789abcdef"[v.time() >> 4 * i & 15]);
	return lines.push(line);
}

// parse_stamp reads sixteen lower-case hexadecimal digits; false when they are none.
static bool parse_stamp(const uint8_t *digits, uint64_t &stamp) {
	stamp = 0;
	for (uint8_t c : Bytes(digits, stamp_bytes)) {
		if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) return false;
		stamp = stamp << 4 | (c <= '9' ? c - '0' : c - 'a' + 10);
	}
	return true;
}

// is_mark says whether a name is the prefix and a stamp, and reads that.
static bool is_mark(Bytes name, const char *prefix, uint64_t &stamp) {
	return name.size == mark_bytes && Bytes(name.data, prefix_bytes) == prefix && parse_stamp(name.data + prefix_bytes, stamp);
}

// is_home says whether a name is `@BORN.ORIGIN`, and reads BORN.
static bool is_home(Bytes name, uint64_t &born) {
	if (name.size != home_bytes || name[0] != '@' || name[1 + stamp_bytes] != '.') return false;
	uint64_t origin;
	return parse_stamp(name.data + 1, born) && parse_stamp(name.data + 2 + stamp_bytes, origin);
}

// Side is what the lines of one version say about it.
struct Side {
	Bytes value;
	uint32_t first = 0, end = 0; // where its lines are among those of all versions
	uint64_t generation = 0;     // its latest @set
	uint64_t began = UINT64_MAX; // its earliest BORN; 0 when it has a line of another kind
	uint64_t until = 0;          // its latest @old
	Line fold = {};              // the line of that

	// note takes in one of its lines.
	void note(const Line &line) {
		uint64_t stamp;
		if (is_home(line.name, stamp)) {
			if (stamp < began) began = stamp;
			return;
		}
		began = 0;
		if (is_mark(line.name, "@set.", stamp) && stamp > generation) generation = stamp;
		if (!is_mark(line.name, "@old.", stamp) || stamp < until) return;
		if (stamp > until) until = stamp, fold = line;
		fold.raise(line);
	}

	bool folded_less_than(const Side &other) const {
		if (until != other.until) return until < other.until;
		return fold.plus != other.fold.plus ? fold.plus < other.fold.plus : fold.minus < other.fold.minus;
	}

	// lists says whether a line was read from this version: its name lies within the value.
	bool lists(const Line &line) const { return uintptr_t(line.name.data) - uintptr_t(value.data) < value.size; }
};

// choose appends the lines of the sides that count: those of the latest generation, and those on which nodes have counted from nothing since it
// began. It returns the one of them that has folded most, the newest of equals.
static Side choose(List<Side> &sides, List<Line> &all, List<Line> &chosen) {
	uint64_t generation = 0;
	for (const Side &side : sides)
		if (side.generation > generation) generation = side.generation;
	Side folder;
	for (const Side &side : sides) {
		if (side.generation != generation && side.began <= generation) continue;
		chosen.append(all.begin() + side.first, side.end - side.first);
		if (!side.folded_less_than(folder)) folder = side;
	}
	return folder;
}

// fold_as puts the fold of one side in place of all others, and of the lines that are in it: false when the line goes. Listed says that this side
// has a line of the name.
static bool fold_as(const Side &folder, bool listed, Line &line) {
	uint64_t stamp;
	if (folder.until == 0) return true;
	if (!is_mark(line.name, "@old.", stamp)) return listed || !is_home(line.name, stamp) || stamp > folder.until;
	line = folder.fold;
	return stamp == folder.until;
}

// sort orders lines by name; false when there is no memory for it. Comparing short names byte by byte would take most of the fuel, so their first
// eight bytes are compared as one number.
static bool sort(List<Line> &lines) {
	for (Line &line : lines) {
		line.head = 0;
		for (uint32_t i = 0; i < 8 && i < line.name.size; i++) line.head |= uint64_t(line.name[i]) << (56 - 8 * i);
	}
	return lines.sort([](const Line &a, const Line &b) {
		if (a.head != b.head) return a.head < b.head;
		if (a.name.size <= 8 || b.name.size <= 8) return a.name.size < b.name.size;
		return Bytes(a.name.data + 8, a.name.size - 8) < Bytes(b.name.data + 8, b.name.size - 8);
	});
}

// write joins the sorted lines to one for each name, with the largest numbers of it.
static void write(List<Line> &lines, const Side &folder, Buffer &out) {
	for (uint32_t i = 0; i < lines.size();) {
		Line line = lines[i];
		bool listed = folder.lists(line);
		while (++i < lines.size() && lines[i].name == line.name) {
			line.raise(lines[i]);
			listed |= folder.lists(lines[i]);
		}
		if (fold_as(folder, listed, line)) out << line.name << " " << line.plus << " " << line.minus << "\n";
	}
}

static Verdict no_memory() { return kvnode::error("the lines do not fit in memory"); }

static Verdict merge(const Conflict &c) {
	uint32_t bytes = c.value_bytes();
	if (bytes > max_bytes) return kvnode::error("the values have more than 32 MiB in all: resolve the conflict by hand");
	List<Side> sides(c.size());
	List<uint8_t> names(c.size() * mark_bytes);
	List<Line> all(bytes / min_line + c.size());
	if (!sides || !names || !all) return no_memory();
	for (uint32_t i = 0; i < c.size(); i++) {
		if (c[i].deleted()) continue;
		Side side{c[i].value(), all.size()};
		if (!read(c[i], all, names)) return kvnode::error("a line is not a name and two numbers");
		for (side.end = side.first; side.end < all.size(); side.end++) side.note(all[side.end]);
		sides.push(side);
	}
	List<Line> lines(all.size());
	Side folder = choose(sides, all, lines);
	if (!lines || !sort(lines)) return no_memory();
	Buffer out(bytes + c.size() * (mark_bytes + min_line)); // a plain number becomes a line
	write(lines, folder, out);
	return out.full() ? no_memory() : kvnode::set(out.bytes());
}

KVNODE_HANDLER(merge)
