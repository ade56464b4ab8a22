package mediatype_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/kv"
)

func TestTypesAreStoredInOneForm(t *testing.T) {
	t.Parallel()
	longest := "a/" + strings.Repeat("b", kv.MaxContentTypeBytes-2)
	for given, want := range map[string]string{
		"":                              "",
		"Application/Octet-Stream":      "",
		" IMAGE/PNG ":                   "image/png",
		`text/plain;Charset="utf-8"`:    "text/plain; charset=utf-8",
		`video/mp4;codecs="avc1, mp4a"`: `video/mp4; codecs="avc1, mp4a"`,
		longest:                         longest,
	} {
		got, err := mediatype.Normalize(given)
		require.NoError(t, err, given)
		require.Equal(t, want, got)
	}
	for _, given := range []string{
		" ", "png", "image/", "*/*", "image/png, text/html", "text/plain; charset", "text/plain\r\nSet-Cookie: a=b",
		"text/plain; a=\"\x1b\"", `text/plain; a="é"`, "text/plain; a*=utf-8''%09", longest + "b", longest[:251] + ";a=b",
	} {
		_, err := mediatype.Normalize(given)
		require.ErrorIs(t, err, kv.ErrBadOption, given)
	}
}

func TestOnlyKnownTypesArePassive(t *testing.T) {
	t.Parallel()
	for _, passive := range []string{"image/png", "text/plain; charset=utf-8", "video/mp4", "audio/ogg"} {
		require.True(t, mediatype.IsPassive(passive), passive)
	}
	for _, active := range []string{"text/html", "image/svg+xml", "video/x+xml", "text/xml", "application/pdf", "multipart/x-mixed-replace", "a/b"} {
		require.False(t, mediatype.IsPassive(active), active)
	}
}
