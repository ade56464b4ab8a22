// The escapes of JSON strings. Half of a surrogate pair is decoded like any other code point, so that no two strings are confused.
#ifndef ESCAPE_H
#define ESCAPE_H

#include "../textmerge/resources.h"

#define ESCAPE_NAMES "\"\\/bfnrt"
#define ESCAPE_BYTES "\"\\/\b\f\n\r\t"

// A string with escapes is copied byte by byte, which costs more than FUEL_PER_BYTE allows for.
enum { FUEL_PER_COPIED_BYTE = 20, FUEL_PER_ESCAPE = 200 };

// read_code_unit returns the number of an escape \uXXXX at p, or -1.
static inline int32_t read_code_unit(const uint8_t *p, const uint8_t *end) {
	if (end - p < 6 || p[0] != '\\' || p[1] != 'u') return -1;
	int32_t unit = 0;
	for (int i = 2; i < 6; i++) {
		uint8_t digit = (uint8_t)(p[i] - '0'), letter = (uint8_t)((p[i] | 0x20) - 'a');
		if (digit > 9 && letter > 5) return -1;
		unit = 16 * unit + (digit > 9 ? 10 + letter : digit);
	}
	return unit;
}

static inline uint8_t *write_utf8(uint8_t *to, uint32_t code) {
	uint32_t more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
	*to++ = (uint8_t)(more ? 0xff80u >> more | code >> 6 * more : code);
	while (more-- > 0) *to++ = (uint8_t)(0x80 | (code >> 6 * more & 0x3f));
	return to;
}

// unescape replaces the contents of out by the string that stands between two quotes. It reports whether all escapes are valid.
static bool unescape(struct span s, struct buffer *out) {
	out->len = 0;
	uint8_t *to = reserve(out, s.len);
	if (!to || !spend(FUEL_PER_COPIED_BYTE * (uint64_t)s.len)) return false;
	for (const uint8_t *p = s.at, *end = p + s.len; p < end;) {
		if (*p != '\\') {
			*to++ = *p++;
			continue;
		}
		if (!spend(FUEL_PER_ESCAPE)) return false;
		uint32_t name = kv_index((const uint8_t *)ESCAPE_NAMES, 8, p[1]);
		if (name < 8) {
			*to++ = (uint8_t)ESCAPE_BYTES[name], p += 2;
			continue;
		}
		int32_t code = read_code_unit(p, end);
		if (code < 0) return false;
		int32_t low = (p += 6, code >> 10 == 0x36 ? read_code_unit(p, end) : -1);
		if (low >= 0 && low >> 10 == 0x37) code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff)), p += 6;
		to = write_utf8(to, (uint32_t)code);
	}
	return out->len = (uint32_t)(to - out->at), true;
}

// append_string appends a string in quotes, and escapes only what it must.
static void append_string(struct buffer *out, struct span s) {
	append_byte(out, '"');
	uint32_t plain = 0;
	for (uint32_t i = 0; i < s.len; i++) {
		uint32_t code = s.at[i];
		bool is_surrogate = code == 0xed && s.len - i > 2 && s.at[i + 1] >> 5 == 5 && s.at[i + 2] >> 6 == 2;
		if (code >= 0x20 && code != '"' && code != '\\' && !is_surrogate) continue;
		if (i > plain) append(out, (struct span){s.at + plain, i - plain});
		if (is_surrogate) code = 0xd000u | (s.at[i + 1] & 0x3fu) << 6 | (s.at[i + 2] & 0x3fu), i += 2;
		uint8_t *to = reserve(out, 6);
		if (!to || !spend(FUEL_PER_ESCAPE)) return;
		uint32_t name = is_surrogate ? 8 : kv_index((const uint8_t *)ESCAPE_BYTES, 8, (uint8_t)code);
		*to++ = '\\', *to++ = name < 8 ? (uint8_t)ESCAPE_NAMES[name] : 'u';
		for (int shift = 12; name == 8 && shift >= 0; shift -= 4) *to++ = (uint8_t) "0123456789abcdef"[code >> shift & 15];
		out->len = (uint32_t)(to - out->at), plain = i + 1;
	}
	append(out, (struct span){s.at + plain, s.len - plain});
	append_byte(out, '"');
}

#endif
