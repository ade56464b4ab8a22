package check

// Plugins that upgrade documents. The properties of rules cover an upgrade too, since it is called like one.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins"
)

func upgradeProperty() propertySpec {
	return propertySpec{
		name: "upgrade", test: testUpgrade, noShrink: true,
		inputs:    func(k *checker, _ *generator) iter.Seq[plugins.Input] { return slices.Values(k.corpus.conflicts) },
		rule:      "upgrade leaves a converted document alone, in case that a client has not set its shape",
		exception: "this is expected if only the shape tells old values from new ones, as with euros and cents",
	}
}

// testUpgrade applies to conflicts that have a document of an earlier shape.
func testUpgrade(ctx context.Context, k *checker, in plugins.Input) (f finding, _ error) {
	for _, value := range valuesOf(in) {
		once, err := k.upgrade(ctx, value)
		if err != nil {
			return f, err
		}
		if once == nil || bytes.Equal(once, value) {
			continue
		}
		twice, err := k.upgrade(ctx, ownrules.WithShape(once, 0))
		if err != nil {
			return f, err
		}
		if twice == nil {
			return tested(fmt.Sprintf("a second upgrade of %s fails", truncate(string(once), shortProblem))), nil
		}
		if changes := jsonchanges.Find(once, twice).Changes; len(changes) > 0 {
			return tested(fmt.Sprintf("a second upgrade of %s changes %q", truncate(string(once), shortProblem), changes[0].Pointer)), nil
		}
		f.applies = true
	}
	return f, nil
}

// upgrade returns a value in the plugin's shape, or nil if that fails or traps, which other properties report.
func (k *checker) upgrade(ctx context.Context, value []byte) ([]byte, error) {
	m, ok := k.subject.Reused.(*plugins.Module)
	if !ok {
		return value, nil
	}
	upgraded, err := m.Upgrade(ctx, []byte("k"), k.corpus.sharedConfig(), value)
	if _, isTrap := errors.AsType[*plugins.Trap](err); isTrap || upgraded.Failure != "" {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return upgraded.Values[0], nil
}

// upgradeCorpus fills k.upgraded.
func (k *checker) upgradeCorpus(ctx context.Context) error {
	if k.subject.Info.Shape == 0 {
		return nil
	}
	k.upgraded = map[string][]byte{}
	for _, value := range k.corpus.values {
		upgraded, err := k.upgrade(ctx, value)
		if err != nil {
			return err
		}
		if upgraded != nil && !bytes.Equal(upgraded, value) {
			k.upgraded[string(value)] = upgraded
		}
	}
	return nil
}

// siteOfRule is siteOf for documents in the plugin's shape, which are the only ones that a rule gets.
func (k *checker) siteOfRule(c *corpus, path []string) ruleSite {
	if k.subject.Info.Shape == 0 {
		return siteOf(c.values, path)
	}
	values := slices.Clone(c.values)
	for i, value := range values {
		if upgraded, ok := k.upgraded[string(value)]; ok {
			values[i] = upgraded
		}
	}
	site := siteOf(values, path)
	if site.document == nil {
		site.document = map[string]any{"shape": k.subject.Info.Shape}
	}
	return site
}

// sitesOfUpgrade returns a site for each member of the documents that have an earlier shape.
func (k *checker) sitesOfUpgrade() (sites []ruleSite) {
	var earlier [][]byte
	members := map[string]any{}
	for _, value := range k.corpus.values {
		if _, isEarlier := k.upgraded[string(value)]; isEarlier {
			earlier = append(earlier, value)
			document, _ := documentOf(value)
			object, _ := document.(map[string]any)
			maps.Copy(members, object)
		}
	}
	for _, name := range sortedNames(members) {
		sites = append(sites, siteOf(earlier, []string{name}))
	}
	return sites
}
