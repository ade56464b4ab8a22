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
	// A module with a shape has it under a third name, for which version 0.4.0 refuses the module. Its pages and devices
	// would otherwise merge documents without upgrading them.
	shapeExport         = "document_shape"
	shapedVersionExport = "kv_doc_version"
)

// IsLinked reports whether a module has a copy of json-merge.
func IsLinked(module []byte) bool {
	_, ok := wasmsection.FindCustom(module, sectionName)
	return ok
}

// DeclaresShape reports whether a module exports the shape of its documents, whether or not it is linked.
func DeclaresShape(module []byte) bool { return wasmsection.FindExport(module, shapeExport) != nil }

// HasShape reports whether a module was linked as one that upgrades documents.
func HasShape(module []byte) bool {
	return wasmsection.FindExport(module, shapedVersionExport) != nil && IsLinked(module)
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
	name := linkedVersionExport
	if DeclaresShape(module) {
		name = shapedVersionExport
	}
	copy(wasmsection.FindExport(module, versionExport), name)
	return wasmsection.AppendCustom(module, sectionName, jsonMerge)
}

// Split is the inverse of Link. jsonMerge is nil if the module is not linked.
func Split(module []byte) (plugin, jsonMerge []byte) {
	s, ok := wasmsection.FindCustom(module, sectionName)
	if !ok {
		return module, nil
	}
	plugin = slices.Concat(module[:s.Start], module[s.End:])
	for _, name := range []string{linkedVersionExport, shapedVersionExport} {
		copy(wasmsection.FindExport(plugin, name), versionExport)
	}
	return plugin, s.Content
}
