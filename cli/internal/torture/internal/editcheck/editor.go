package editcheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Editor is a client that carries out one edit at a time.
type Editor interface {
	// Language names the client in the counts.
	Language() string
	// Edit carries out an Action. An error is not an outcome: it means that the editor is broken, or
	// that it has read a value that no edits can produce.
	Edit(ctx context.Context, e Edit) (Answer, error)
	Close()
}

// GoEditor is an Editor that uses the Go client. The zero value is ready to use.
type GoEditor struct {
	clients map[string]*rest.Client // by their addresses
}

var _ Editor = (*GoEditor)(nil)

// Language implements Editor.
func (*GoEditor) Language() string { return "Go" }

// Edit implements Editor.
func (g *GoEditor) Edit(ctx context.Context, e Edit) (Answer, error) {
	client, err := g.client(e.Nodes)
	if err != nil {
		return Answer{}, err
	}
	switch e.Action {
	case Read:
		return readEntry(ctx, client, e)
	case Save:
		return saveEntry(ctx, client, e)
	case Modify:
	}
	return modify(ctx, client, e)
}

func readEntry(ctx context.Context, client *rest.Client, e Edit) (Answer, error) {
	entry, err := client.Get(ctx, e.Table, e.Key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return failureOf(err), nil
	}
	return answerWith(entry)
}

func saveEntry(ctx context.Context, client *rest.Client, e Edit) (Answer, error) {
	var seen kv.Entry
	if err := json.Unmarshal([]byte(e.Entry), &seen); err != nil {
		return Answer{}, fmt.Errorf("restore the entry: %w", err)
	}
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: e.IdempotencyKey})
	saved, err := client.Save(ctx, e.Table, seen, []byte(e.Value), kv.WithAck(e.Ack))
	if err != nil {
		return failureOf(err), nil
	}
	return answerWith(saved)
}

func answerWith(entry kv.Entry) (Answer, error) {
	stored, err := json.Marshal(entry)
	if err != nil {
		return Answer{}, fmt.Errorf("store the entry: %w", err)
	}
	return Answer{Outcome: Acknowledged, Entry: string(stored), Value: string(entry.Value), State: entry.State}, nil
}

// failureOf returns the answer for the error of a read or a save.
func failureOf(err error) Answer {
	answer := Answer{Outcome: Refused, Code: codeOf(err), Message: err.Error()}
	if unconfirmed, ok := errors.AsType[*kv.UnconfirmedSaveError](err); ok {
		answer.Outcome, answer.IdempotencyKey = Unknown, unconfirmed.IdempotencyKey
	}
	return answer
}

func modify(ctx context.Context, client *rest.Client, e Edit) (Answer, error) {
	var changeErr error
	written, err := client.Modify(ctx, e.Table, e.Key, func(entry kv.Entry) (value []byte, _ error) {
		value, changeErr = e.apply(entry.Value)
		return value, changeErr
	}, kv.WithAck(e.Ack))
	switch {
	case errors.Is(changeErr, errBehind):
		return Answer{Outcome: Skipped}, nil
	case changeErr != nil:
		return Answer{}, changeErr
	case err == nil:
		return Answer{Outcome: Acknowledged, Node: client.Addr(), Acked: written.Acked}, nil
	case errors.Is(err, kv.ErrNotAcknowledged):
		return Answer{Outcome: Unknown, Code: codeOf(err)}, nil
	default:
		return Answer{Outcome: Refused, Code: codeOf(err), State: unresolvedState(err)}, nil
	}
}

// codeOf returns the code that the Python and JavaScript clients have for an error.
func codeOf(err error) string {
	if errors.Is(err, rest.ErrUnreachable) {
		return codeUnreachable
	}
	return rest.ProblemOf(err).Code
}

// unresolvedState returns the state that an error of Modify names, or "" if it has another cause.
func unresolvedState(err error) kv.State {
	for _, state := range []kv.State{kv.Kept, kv.Failed, kv.Quarantined, kv.Disabled, kv.Unavailable} {
		if errors.Is(err, kv.ErrConflict) && strings.Contains(err.Error(), "("+string(state)) {
			return state
		}
	}
	return ""
}

// client returns a client that tries the nodes in this order. It replaces one that has failed over,
// or else all editors would end up at the same node.
func (g *GoEditor) client(nodes []string) (*rest.Client, error) {
	addrs := strings.Join(nodes, ",")
	if old := g.clients[addrs]; old != nil {
		if strings.HasSuffix(old.Addr(), nodes[0]) {
			return old, nil
		}
		old.Close()
	}
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: nodes})
	if err != nil {
		return nil, fmt.Errorf("create a client: %w", err)
	}
	if g.clients == nil {
		g.clients = map[string]*rest.Client{}
	}
	g.clients[addrs] = client
	return client, nil
}

// Close implements Editor.
func (g *GoEditor) Close() {
	for _, client := range g.clients {
		client.Close()
	}
}
