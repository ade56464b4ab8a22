package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/clients/javascript"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	boardDir            = "examples/board/"
	appIssuer, audience = "urn:kvnode:demo", "kvnode"
)

// sampleBoards takes the prefixes of two spaces.
func sampleBoards(launch, orchard string) []kv.KV {
	return []kv.KV{
		{Key: launch + "plan", Value: []byte(`{"title":"Spring launch","note":"We open on Monday. Bring your own mug.","lanes":[` +
			`{"id":"todo","name":"To do","cards":[{"id":"c1","text":"Print the menus","votes":1},{"id":"c2","text":"Book a band","votes":3}]},` +
			`{"id":"doing","name":"Doing","cards":[{"id":"c3","text":"Paint the sign","votes":0}]},` +
			`{"id":"done","name":"Done","cards":[{"id":"c4","text":"Sign the lease","votes":2}]}]}`)},
		{Key: orchard + "plan", Value: []byte(`{"title":"Harvest","note":"The ladder is in the shed.","lanes":[` +
			`{"id":"todo","name":"To do","cards":[{"id":"c1","text":"Pick the plums","votes":2}]},` +
			`{"id":"doing","name":"Doing","cards":[]},{"id":"done","name":"Done","cards":[]}]}`)},
		{Key: "user/anna/ideas", Value: []byte(`{"title":"Ideas","note":"Only Anna can read this.","lanes":[` +
			`{"id":"todo","name":"To do","cards":[{"id":"c1","text":"Learn to roast coffee","votes":0}]},` +
			`{"id":"doing","name":"Doing","cards":[]},{"id":"done","name":"Done","cards":[]}]}`)},
	}
}

// runApp serves the example board, a node and development logins on a loopback port, until ctx is done.
func runApp(ctx context.Context, out io.Writer, listener net.Listener, dir string) (err error) {
	key, err := devkey.New()
	if err != nil {
		return err
	}
	adminToken, adminHash := access.NewToken()
	users, err := writeUsers(dir, adminHash, key)
	if err != nil {
		return fmt.Errorf("write the users file: %w", err)
	}
	lab, err := kvnode.OpenLab(ctx, []string{hubName}, func(c *kvnode.Config) { c.DataDir, c.UsersFile = filepath.Join(dir, hubName), users })
	if err != nil {
		return fmt.Errorf("start the node: %w", err)
	}
	defer func() { err = errors.Join(err, lab.Close(context.WithoutCancel(ctx))) }()
	if err := addBoards(ctx, lab.Node(hubName), adminToken); err != nil {
		return fmt.Errorf("add the boards: %w", err)
	}

	n, page := newNarrator(out), "http://"+listener.Addr().String()+"/board/?user="
	n.printf("Open these in two windows, side by side:\n\n  %s\n  %s\n", n.bold(page+"anna"), n.bold(page+"ben"))
	n.printf("Switch the network off in one, edit in both, and switch it on again. Press Share to invite Mia.")
	n.printf("The source is in clients/javascript/examples/board. Press Ctrl-C to stop the node and delete its data.")
	return serve(ctx, listener, newAppSite(lab.Node(hubName).HTTPAddr(), key))
}

// writeUsers writes a users file that accepts the key's tokens, and returns its path.
func writeUsers(dir, adminHash string, key *devkey.Key) (string, error) {
	file := &access.File{
		Users: []*access.User{{Name: "root", Tokens: []string{adminHash}, Admin: []string{"*"}}},
		Issuers: []*access.Issuer{{
			Name: "demo", Issuer: appIssuer, Audiences: access.Audiences{audience}, Keys: "keys.json",
			Write:  []string{"boards:user/{sub}/", "photos:user/{sub}/"},
			Spaces: "members", Shared: []string{"boards"}, Authored: []string{"comments", "photos", "presence"},
		}},
	}
	users, usersErr := file.Encode()
	keys, keysErr := key.KeySet()
	path := filepath.Join(dir, "users.yaml")
	return path, errors.Join(usersErr, keysErr, os.WriteFile(path, users, 0o600), os.WriteFile(filepath.Join(dir, "keys.json"), keys, 0o600))
}

func addBoards(ctx context.Context, node *kvnode.Node, adminToken string) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	if err := createBoardTables(ctx, node); err != nil {
		return err
	}
	admin, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{node.HTTPAddr()}, Token: adminToken})
	if err != nil {
		return err
	}
	defer admin.Close()
	launch, launchErr := shareWithBen(ctx, admin.Spaces(), rest.SpaceOptions{Name: "Launch", Owner: "demo:anna"})
	orchard, orchardErr := shareWithBen(ctx, admin.Spaces(), rest.SpaceOptions{Name: "Orchard", Owner: "demo:mia"})
	if err := errors.Join(launchErr, orchardErr); err != nil {
		return err
	}
	_, err = node.Put(ctx, "boards", sampleBoards(launch, orchard))
	return err
}

func createBoardTables(ctx context.Context, node *kvnode.Node) error {
	rules, rulesErr := javascript.Files.ReadFile(boardDir + "rules.json")
	schema, schemaErr := javascript.Files.ReadFile(boardDir + "schema.json")
	commentSchema, commentErr := javascript.Files.ReadFile(boardDir + "comment-schema.json")
	if err := errors.Join(rulesErr, schemaErr, commentErr); err != nil {
		return err
	}
	for name, options := range map[string]kv.TableOptions{
		"boards":   {Documents: true, History: "30d", HandlerConfig: new(string(rules)), Schema: string(schema)},
		"comments": {Documents: true, Schema: string(commentSchema)},
		"members":  {Consistency: kv.Strong},
		"photos":   {Copies: 1},
		"presence": {Storage: kv.InMemory},
	} {
		if _, err := node.CreateTable(ctx, name, options); err != nil {
			return fmt.Errorf("create %s: %w", name, err)
		}
	}
	return nil
}

// shareWithBen creates a space in which Ben is a writer, and returns its prefix.
func shareWithBen(ctx context.Context, spaces rest.Spaces, options rest.SpaceOptions) (string, error) {
	space, err := spaces.Create(ctx, options)
	if err != nil {
		return "", err
	}
	_, err = spaces.SetMember(ctx, space.ID, "demo:ben", rest.SpaceMemberChange{Role: "writer"})
	return space.Prefix, err
}
