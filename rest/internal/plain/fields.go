package plain

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// fields are header lines to be written, in the order of their names. For the few of a plain message
// a list is cheaper than a map.
type fields []field

type field struct{ name, value string }

func (f fields) with(name, value string) fields {
	f = append(f, field{name, value})
	for i := len(f) - 1; i > 0 && f[i-1].name > name; i-- {
		f[i-1], f[i] = f[i], f[i-1]
	}
	return f
}

func (f fields) withAll(h http.Header) fields {
	for name, values := range h {
		for _, value := range values {
			f = f.with(name, value)
		}
	}
	return f
}

func (f fields) without(name string) fields {
	return slices.DeleteFunc(f, func(one field) bool { return one.name == name })
}

func (f fields) get(name string) string {
	for _, one := range f {
		if one.name == name {
			return one.value
		}
	}
	return ""
}

// appendTo lets no value begin a line.
func (f fields) appendTo(b []byte) []byte {
	for _, one := range f {
		if strings.IndexByte(one.value, '\r') >= 0 || strings.IndexByte(one.value, '\n') >= 0 {
			one.value = strings.NewReplacer("\r", " ", "\n", " ").Replace(one.value)
		}
		b = append(append(b, one.name...), ':', ' ')
		b = append(append(b, textproto.TrimString(one.value)...), '\r', '\n')
	}
	return b
}
