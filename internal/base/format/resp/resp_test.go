package resp_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// parse feeds input to a parser in pieces, and describes the commands and the error that it finds.
func parse(p resp.Parser, input string, piece int) (found string) {
	for buffer := []byte{}; ; {
		args, size, err := p.Next(buffer, nil)
		switch n := min(piece, len(input)); {
		case err != nil:
			return found + strings.TrimPrefix(err.Error(), "Protocol error: ")
		case size > 0:
			found, buffer = found+fmt.Sprintf("%q", args), buffer[size:]
		case n == 0:
			return found
		default:
			buffer, input = append(buffer, input[:n]...), input[n:]
		}
	}
}

func requests() map[string]string {
	return map[string]string{
		"*2\r\n$3\r\nGET\r\n$2\r\n\r\n\r\n*1\r\n$0\r\n\r\n": `["GET" "\r\n"][""]`,
		`set "a\x41\n\"" 'b\'\n' c"d e" ""` + "\n":          `["set" "aA\n\"" "b'\\n" "cd e" ""]`,

		"\r\n*0\r\n*-10\r\n PING \r\n": `[][][]["PING"]`,
		"*1\r\n$60000000\r\nab":        "",
		"get \"a\"b\r\n":               "unbalanced quotes in request",
		"get 'a\r\n":                   "unbalanced quotes in request",
		"*3000000000\r\n":              "invalid multibulk length",
		"*+1\r\n":                      "invalid multibulk length",
		"*1\r\nfoo\r\n":                "expected '$', got 'f'",
		"*1\r\n$-1\r\n":                "invalid bulk length",
		"*1\r\n$67108865\r\n":          "invalid bulk length",
		"*1\r\n$1\r\nabc":              "a bulk string is longer than its length",
	}
}

func TestCommandsAreFoundHoweverTheyArrive(t *testing.T) {
	for input, want := range requests() {
		for _, piece := range []int{1, 3, len(input)} {
			require.Equal(t, want, parse(resp.Parser{}, input, piece), "%q", input)
		}
	}
}

func TestEndlessLinesAreRefused(t *testing.T) {
	for _, start := range []string{"", "*", "*1\r\n$"} {
		require.Contains(t, parse(resp.Parser{}, start+strings.Repeat("1", 70_000), 1000), "too big")
	}
}

func TestLimitsAreLowerBeforeLogin(t *testing.T) {
	for _, input := range []string{"*11\r\n", "*1\r\n$16385\r\n", "a b c d e f g h i j k\n"} {
		require.Contains(t, parse(resp.Parser{IsAnonymous: true}, input, 1), "unauthenticated")
		require.NotContains(t, parse(resp.Parser{}, input, 1), "unauthenticated")
	}
}

func TestAnAnnouncedLengthAllocatesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	input := []byte("*1000000\r\n$60000000\r\n")
	require.Zero(t, testing.AllocsPerRun(10, func() { _, _, _ = new(resp.Parser).Next(input, nil) }))
}

func TestTextCannotEndAReplyEarly(t *testing.T) {
	var w resp.Writer
	w.Error("ERR a\r\n+OK")
	reply, size := resp.ParseReply(w.Bytes)
	require.Equal(t, "ERR a  +OK", string(reply.Bytes))
	require.Len(t, w.Bytes, size)
}

func TestASkippedCommandIsConsumedPieceByPiece(t *testing.T) {
	command := resp.AppendCommand(nil, "MSET", "a", strings.Repeat("*1\r\n", 50), "", "b")
	require.Len(t, command, resp.CommandSize([][]byte{[]byte("MSET"), {'a'}, make([]byte, 200), {}, {'b'}}))
	for cut := len("*5\r\n"); cut < len(command); cut++ {
		var p resp.Parser
		_, size, err := p.Next(command[:cut], nil)
		require.NoError(t, err)
		require.Zero(t, size)
		require.LessOrEqual(t, p.KnownBytes(), len(command))
		require.True(t, p.Skip())
		for _, piece := range []int{1, 7, 1000} {
			require.Equal(t, `["PING"]`, strings.ReplaceAll(parse(p, string(command)+"PING\r\n", piece), "[]", ""))
		}
	}
}

func TestManyArgumentsAreCountedBeforeTheyAreListed(t *testing.T) {
	words := strings.Fields("DEL" + strings.Repeat(" k", 999))
	for _, input := range [][]byte{resp.AppendCommand(nil, words...), []byte(strings.Join(words, " ") + "\n")} {
		p := resp.Parser{Admit: func(arguments int) error {
			require.InDelta(t, 1000, arguments, 1)
			return io.ErrShortBuffer
		}}
		args, size, err := p.Next(input, nil)
		require.ErrorIs(t, err, io.ErrShortBuffer)
		require.Nil(t, args)
		require.Len(t, input, size)
		require.Equal(t, "DEL", string(resp.Name(input)))
	}
}

func TestOnlyWholeRepliesCountAsErrors(t *testing.T) {
	var found []string
	replies := "-A\r\n$6\r\n\r\n-B\r\n\r\n*2\r\n*1\r\n-C\r\n$-1\r\n%1\r\n:5\r\n-D\r\n*-1\r\n-E e\r\n"
	resp.EachError([]byte(replies), func(text []byte) { found = append(found, string(text)) })
	require.Equal(t, []string{"A", "E e"}, found)
}

func FuzzParser(f *testing.F) {
	for input := range requests() {
		f.Add(input, uint8(0))
	}
	for _, number := range []string{"0", "-0", "01", "9223372036854775808", "-9223372036854775808"} {
		f.Add(number, uint8(0))
	}
	f.Fuzz(func(t *testing.T, input string, piece uint8) {
		input = input[:min(len(input), 1<<15)] // the error for a longer line depends on the pieces
		require.Equal(t, parse(resp.Parser{}, input, len(input)), parse(resp.Parser{}, input, 1+int(piece)))

		args, rest := resp.Split([]byte(input), nil)
		require.Equal(t, rest, resp.Rest([]byte(input)))
		require.LessOrEqual(t, len(resp.Name([]byte(input))), len(input))
		resp.EachError([]byte(input), func([]byte) {})
		require.Equal(t, fmt.Sprintf("%q", args), parse(resp.Parser{}, string(resp.AppendCommand(nil, args...)), 7))

		want, _ := strconv.ParseInt(input, 10, 64)
		n, ok := resp.ParseInt([]byte(input))
		require.Equal(t, strconv.FormatInt(want, 10) == input, ok)
		require.True(t, !ok || n == want)
	})
}
