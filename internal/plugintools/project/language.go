package project

import (
	"fmt"
	"slices"
	"strings"
)

// language holds the settings for one language. "NAME" is replaced by the project's name.
type language struct {
	// name is the language on the command line, title the one for people.
	name, title string
	// templates are the template folders to use in addition to the common one.
	templates []string
	// what says what the handler does.
	what string
	// source is the file that is built, test the command of the language's own test runner.
	source, test string
	// sdk lists the files and folders of sdk.Sources to copy into the project.
	sdk []string
	// guide is the page in the project that tells what a handler can do.
	guide string
	// needs says what has to be installed.
	needs string
	// breaks names the recommended property that the handler violates by design.
	breaks string
	// ignore are lines for .gitignore: what builds and tests leave behind.
	ignore []string
}

const (
	lineSet    = "it keeps the lines that either side has added, and drops those that either side has removed"
	toolchains = "${KVNODE_TOOLCHAINS:-~/.cache/kvnode-toolchains}"

	javaScriptTools = "node, and `npm install --prefix " + toolchains + "/javascript quickjs-wasi@3.6.2 binaryen@132.0.0 esbuild@0.28.2 core-js-pure@3.52.0`"
)

// languages returns the languages that have an SDK, in display order.
func languages() []language {
	return []language{
		{
			name: "go", title: "Go", templates: []string{"lines", "go"}, what: lineSet, source: "main.go", test: "go test .",
			guide: "kvnode/plugins/sdk/sdk.go", needs: "Go 1.27 or later",
		},
		{
			name: "rust", title: "Rust", templates: []string{"lines", "rust"}, what: lineSet, source: "src/lib.rs", test: "cargo test",
			sdk: []string{"rust"}, guide: "kvnode/rust/README.md", ignore: []string{"/target/"},
			needs: "Rust 1.63 or later with `rustup target add wasm32-unknown-unknown wasm32-wasip1`, or `apt-get install cargo rustc libstd-rust-dev-wasm32 lld`",
		},
		{
			name: "c", title: "C", templates: []string{"lines", "c"}, what: lineSet, source: "NAME.c", test: "kvnode/c/test.sh NAME_test.c",
			sdk: []string{"c"}, guide: "kvnode/c/README.md", needs: "`apt-get install clang lld`, and gcc for the test",
		},
		{
			name: "cpp", title: "C++", templates: []string{"lines", "cpp"}, what: lineSet, source: "NAME.cpp", test: "kvnode/c/test.sh NAME_test.cpp",
			sdk: []string{"c"}, guide: "kvnode/c/README.md", needs: "`apt-get install clang lld`, and g++ for the test",
		},
		{
			name: "assemblyscript", title: "AssemblyScript", templates: []string{"lines", "assemblyscript"}, what: lineSet, source: "NAME.ts",
			test: "node --test", guide: "kvnode/assemblyscript/README.md",
			sdk: []string{
				"assemblyscript", "javascript/json.js", "javascript/kvnode.js", "javascript/package.json", "javascript/testing.mjs", "javascript/write.js",
				"javascript/clone.js", "javascript/locale.js", "javascript/sandbox.mjs", "javascript/tools.mjs",
			},
			needs: "node, and `npm install --prefix " + toolchains + "/assemblyscript assemblyscript@0.28.20`",
		},
		{
			name: "zig", title: "Zig", templates: []string{"lines", "zig"}, what: lineSet, source: "NAME.zig", test: "kvnode/zig/test.sh NAME.zig",
			sdk: []string{"zig"}, guide: "kvnode/zig/README.md", ignore: []string{"/zig-cache/", "/.zig-cache/"},
			needs: "Zig 0.11 to 0.15, or `micromamba create -p " + toolchains + "/zig-0.13 -c conda-forge zig=0.13.0`",
		},
		{
			name: "javascript", title: "JavaScript", templates: []string{"lines", "javascript"}, what: lineSet, source: "NAME.js",
			test: "node --test", sdk: []string{"javascript"}, guide: "kvnode/javascript/README.md",
			needs: javaScriptTools, ignore: []string{"/node_modules/"},
		},
		{
			name: "typescript", title: "TypeScript", templates: []string{"lines", "typescript"}, what: lineSet, source: "NAME.ts",
			test: "node --test", sdk: []string{"javascript"}, guide: "kvnode/javascript/README.md",
			needs: javaScriptTools, ignore: []string{"/node_modules/"},
		},
		{
			name: "wat", title: "WAT", templates: []string{"wat"}, what: "a change wins over an unchanged value, an edit over a delete, and otherwise the newest",
			source: "NAME.wat", sdk: []string{"wat"}, guide: "kvnode/wat/README.md", needs: "`apt-get install wabt`",
			breaks: "the property `commutativity`, like any handler that lets the newest win, and `disjoint` if values have several parts",
		},
	}
}

// Languages returns the names of the languages in which a project can be made.
func Languages() []string {
	names := make([]string, 0, len(languages()))
	for _, l := range languages() {
		names = append(names, l.name)
	}
	return names
}

// languageOf finds a language by its name, and puts the project's name into it.
func languageOf(lang, name string) (language, error) {
	all := languages()
	i := slices.IndexFunc(all, func(l language) bool { return l.name == lang })
	if i < 0 {
		return language{}, fmt.Errorf("%w %q: use one of %s", ErrLanguage, lang, strings.Join(Languages(), ", "))
	}
	l := all[i]
	l.source, l.test = strings.ReplaceAll(l.source, "NAME", name), strings.ReplaceAll(l.test, "NAME", name)
	return l, nil
}
