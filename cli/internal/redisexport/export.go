package redisexport

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/rest"
)

const (
	numDatabases = 16
	// pageKeys is how many keys are read in one pipeline. Redis buffers all their values.
	pageKeys = 200
	// A command that adds to a hash or set ends at this many elements or bytes. They are high because
	// a node stores and replicates the whole value again for each command.
	maxCommandElements, maxCommandBytes = 50_000, 4 << 20
	// maxAttempts bounds how often a key is read if it keeps changing its type.
	maxAttempts = 10
	// maxNamedKeys is how many of the keys that were left out are named.
	maxNamedKeys = 3
)

// incompleteCommand ends the output of a failed export. No server knows it, so the load reports an error too.
const incompleteCommand = "THIS-EXPORT-IS-INCOMPLETE"

// The replies of PEXPIRETIME that are not times.
const noExpiry, noKey = -1, -2

// valueType names the commands that read and write a type of value.
type valueType struct{ read, write string }

func typeNamed(name string) (valueType, bool) {
	switch name {
	case "string":
		return valueType{"GET", "SET"}, true
	case "hash":
		return valueType{"HGETALL", "HSET"}, true
	case "set":
		return valueType{"SMEMBERS", "SADD"}, true
	}
	return valueType{}, false
}

type typedKey struct {
	name string
	valueType
}

// errChanged means that a key was replaced between two commands.
var errChanged = errors.New("the key has changed while it was read")

// refusedError is an error reply that another attempt would get too.
type refusedError string

func (e refusedError) Error() string { return string(e) }

// exporter reads keys from one connection. Its memory is that of one command, and a page of names.
type exporter struct {
	conn       *client.Conn
	out        *bufio.Writer
	onProgress func(numKeys int)

	// unselected is the database that the output must select before its next key, if any.
	unselected string
	buffer     []byte

	numKeys, numSkipped int
	// skipped describes the first keys that were left out because of their type.
	skipped []string
	// otherDatabases are those beyond the sixteenth that have keys.
	otherDatabases []string
}

// run exports one table, or all databases if table is empty.
func (e *exporter) run(table string) (err error) {
	if table != "" {
		err = e.exportTable(table)
	} else {
		err = e.exportDatabases()
	}
	if err != nil {
		// The buffer has the rest of a command. Without it, the next bytes that a server gets become part of a value.
		_, _ = e.out.Write(resp.AppendCommand(nil, incompleteCommand)) // err is the more useful error
		_ = e.out.Flush()
		return err
	}
	return shell.WrapOutputError(e.out.Flush())
}

func (e *exporter) exportDatabases() error {
	for n := range numDatabases {
		e.unselected = strconv.Itoa(n)
		err := e.exportTable(e.unselected)
		switch _, isRefused := errors.AsType[refusedError](err); {
		case isRefused && n > 0 && strings.Contains(err.Error(), "DB index is out of range"):
			return nil
		case isRefused:
			return fmt.Errorf("%w; to export one database, add it to the address, as in /0", err)
		case err != nil:
			return err
		}
	}
	info, err := e.conn.Do("INFO", "keyspace") // a refusal names no databases
	for _, match := range regexp.MustCompile(`(?m)^db(\d+):`).FindAllStringSubmatch(info, -1) {
		if n, _ := strconv.Atoi(match[1]); n >= numDatabases {
			e.otherDatabases = append(e.otherDatabases, match[1])
		}
	}
	return err
}

func (e *exporter) exportTable(table string) error {
	err := e.ask("SELECT", table)
	for cursor := ""; err == nil && cursor != "0"; {
		var keys []string
		cursor, keys, err = e.scan(cmp.Or(cursor, "0"))
		for ; err == nil && len(keys) > 0; keys = keys[min(len(keys), pageKeys):] {
			err = e.exportKeys(keys[:min(len(keys), pageKeys)])
		}
	}
	if err != nil {
		return fmt.Errorf("database %s: %w", shell.Cell(table), err)
	}
	return nil
}

func (e *exporter) scan(cursor string) (next string, keys []string, _ error) {
	if err := e.ask("SCAN", cursor, "COUNT", "5000"); err != nil {
		return "", nil, err
	}
	reply, err := e.next()
	if err != nil {
		return "", nil, err
	}
	next = string(reply.Bytes)
	list, err := e.next()
	for i := int64(0); err == nil && i < list.Number; i++ {
		reply, err = e.next()
		keys = append(keys, string(reply.Bytes))
	}
	return next, keys, err
}

// exportKeys reads a key again if it is replaced between the commands that read it.
func (e *exporter) exportKeys(names []string) error {
	for attempt := 0; len(names) > 0; attempt++ {
		if attempt == maxAttempts {
			return fmt.Errorf("key %s keeps changing: stop the writers", shell.Quoted(names[0]))
		}
		keys, err := e.readTypes(names)
		if err == nil {
			names, err = e.copyValues(keys)
		}
		if err != nil {
			return err
		}
	}
	e.onProgress(e.numKeys)
	return nil
}

// readTypes returns the keys that exist and can be exported.
func (e *exporter) readTypes(names []string) (keys []typedKey, _ error) {
	commands := make([][]string, len(names))
	for i, name := range names {
		commands[i] = []string{"TYPE", name}
	}
	if err := e.conn.Send(commands...); err != nil {
		return nil, err
	}
	for _, name := range names {
		reply, err := e.next()
		if err != nil {
			return nil, err
		}
		if t, ok := typeNamed(string(reply.Bytes)); ok {
			keys = append(keys, typedKey{name, t})
		} else if string(reply.Bytes) != "none" {
			e.skip(name, reply.Bytes)
		}
	}
	return keys, nil
}

func (e *exporter) skip(key string, typeName []byte) {
	if e.numSkipped++; e.numSkipped <= maxNamedKeys {
		e.skipped = append(e.skipped, "the "+shell.Cell(typeName)+" "+shell.Quoted(key))
	}
}

// copyValues returns the keys that have changed since their types were read.
func (e *exporter) copyValues(keys []typedKey) (changed []string, _ error) {
	var commands [][]string
	for _, k := range keys {
		commands = append(commands, []string{"PEXPIRETIME", k.name}, []string{k.read, k.name})
	}
	if err := e.conn.Send(commands...); err != nil {
		return nil, err
	}
	for _, k := range keys {
		if err := e.copyValue(k); errors.Is(err, errChanged) {
			changed = append(changed, k.name)
		} else if err != nil {
			return nil, fmt.Errorf("key %s: %w", shell.Quoted(k.name), err)
		}
	}
	return changed, nil
}

// copyValue consumes the two replies for a key.
func (e *exporter) copyValue(k typedKey) error {
	expiry, err := e.next()
	if err != nil {
		return err
	}
	value, err := e.next()
	switch {
	case err != nil:
		return err
	case value.Type == resp.Null || value.Type == resp.Array && value.Number == 0:
		return nil // it has been deleted, or has expired
	case expiry.Number == noKey:
		return e.discard(value)
	}
	e.numKeys++
	key := []byte(k.name)
	if value.Type == resp.Array {
		return e.copyCollection(k.write, key, value.Number, expiry)
	}
	if expiry.Number == noExpiry {
		return e.write("SET", key, value.Bytes)
	}
	return e.write("SET", key, value.Bytes, []byte("PXAT"), expiry.Bytes)
}

// discard consumes a value whose expiry time is unknown, and returns errChanged.
func (e *exporter) discard(value resp.Reply) error {
	for i := int64(0); value.Type == resp.Array && i < value.Number; i++ {
		if _, err := e.next(); err != nil {
			return err
		}
	}
	return errChanged
}

// copyCollection sets the expiry time last. If that has passed at the load, no later command creates the key again.
func (e *exporter) copyCollection(command string, key []byte, numElements int64, expiry resp.Reply) error {
	err := e.write("DEL", key)
	args, size := [][]byte{key}, 0
	for i := int64(1); err == nil && i <= numElements; i++ {
		var element resp.Reply
		if element, err = e.next(); err != nil {
			return err
		}
		args, size = append(args, element.Bytes), size+len(element.Bytes)
		// An even number keeps each field of a hash with its value.
		if i == numElements || i%2 == 0 && (len(args) > maxCommandElements || size >= maxCommandBytes) {
			err = e.write(command, args...)
			args, size = args[:1], 0
		}
	}
	if err != nil || expiry.Number == noExpiry {
		return err
	}
	return e.write("PEXPIREAT", key, expiry.Bytes)
}

func (e *exporter) write(command string, args ...[]byte) error {
	e.buffer = e.buffer[:0]
	if e.unselected != "" {
		e.buffer, e.unselected = resp.AppendCommand(e.buffer, "SELECT", e.unselected), ""
	}
	e.buffer = resp.AppendCommand(e.buffer, append([][]byte{[]byte(command)}, args...)...)
	_, err := e.out.Write(e.buffer)
	return shell.WrapOutputError(err)
}

// ask sends a command and consumes its reply, or only the header if that is an array.
func (e *exporter) ask(args ...string) error {
	if err := e.conn.Send(args); err != nil {
		return err
	}
	_, err := e.next()
	return err
}

// next returns the server's error replies as errors.
func (e *exporter) next() (resp.Reply, error) {
	reply, err := e.conn.Next()
	if err != nil {
		return reply, exitf(rest.ExitUnavailable, "%s", err.Error())
	}
	if reply.Type != resp.Error {
		return reply, nil
	}
	text := shell.Printable(string(reply.Bytes))
	switch word, _, _ := strings.Cut(text, " "); {
	case word == "WRONGTYPE":
		return reply, errChanged
	case word == "NOPERM" || word == "NOAUTH":
		return reply, exitf(rest.ExitDenied, "%w", refusedError(text))
	case word == "UNAVAILABLE" || word == "LOADING":
		return reply, exitf(rest.ExitUnavailable, "%s", text)
	case strings.HasPrefix(text, "ERR unknown command") && strings.Contains(text, "PEXPIRETIME"):
		return reply, errors.New("the server is older than Redis 7.0: load its append-only file instead")
	}
	return reply, refusedError(text)
}
