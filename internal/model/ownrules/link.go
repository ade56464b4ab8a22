package ownrules

import (
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
)

const (
	sectionName = "kvnode.json-merge"
	rulesExport = "merge_rules"
	// A linked module has its version under another name of the same length. So versions up to 0.3.0 do not take it for a
	// handler, and never run its rules on whole documents.
	versionExport       = "kv_abi_version"
	linkedVersionExport = "kv_own_version"
)

// IsLinked reports whether a module has a copy of json-merge.
func IsLinked(module []byte) bool {
	_, ok := wasmsection.FindCustom(module, sectionName)
	return ok
}

// Merger returns a module's copy of json-merge, or the module itself if it has none.
func Merger(module []byte) []byte {
	if s, ok := wasmsection.FindCustom(module, sectionName); ok {
		return s.Content
	}
	return module
}

// NeedsLink reports whether a module has rules, but no copy of json-merge yet.
func NeedsLink(module []byte) bool {
	return wasmsection.FindExport(module, rulesExport) != nil && !IsLinked(module)
}

// Link returns a module with a copy of json-merge, or the module itself if it needs none.
func Link(module, jsonMerge []byte) []byte {
	if !NeedsLink(module) {
		return module
	}
	module = slices.Clone(module)
	copy(wasmsection.FindExport(module, versionExport), linkedVersionExport)
	return wasmsection.AppendCustom(module, sectionName, jsonMerge)
}

// Split is the inverse of Link. jsonMerge is nil if the module is not linked.
func Split(module []byte) (plugin, jsonMerge []byte) {
	s, ok := wasmsection.FindCustom(module, sectionName)
	if !ok {
		return module, nil
	}
	plugin = slices.Concat(module[:s.Start], module[s.End:])
	copy(wasmsection.FindExport(plugin, linkedVersionExport), versionExport)
	return plugin, s.Content
}
