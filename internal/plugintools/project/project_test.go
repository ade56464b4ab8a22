package project_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/internal/plugintools/project"
	"github.com/kvnode/kvnode/plugins"
)

// create makes a project named fruit.
func create(t *testing.T, lang string) project.Project {
	t.Helper()
	p, _, err := project.Create(filepath.Join(t.TempDir(), "fruit"), "fruit", lang)
	require.NoError(t, err)
	return p
}

func read(t *testing.T, elements ...string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(elements...))
	require.NoError(t, err)
	return string(raw)
}

// forEachTemplate runs a test on a new project of each kind in each language.
func forEachTemplate(t *testing.T, test func(t *testing.T, p project.Project, files []string)) {
	t.Helper()
	for kind, create := range map[string]func(dir, name, lang string) (project.Project, []string, error){
		"handler": project.Create, "function": project.CreateFunction,
	} {
		for _, lang := range project.Languages() {
			t.Run(kind+" in "+lang, func(t *testing.T) {
				p, files, err := create(filepath.Join(t.TempDir(), "a", "b"), "fruit-2", lang)
				require.NoError(t, err)
				test(t, p, files)
			})
		}
	}
}

func TestAProjectOfAnyLanguageIsWhatItsManifestSays(t *testing.T) {
	forEachTemplate(t, func(t *testing.T, p project.Project, files []string) {
		t.Helper()
		require.Equal(t, filepath.Join(p.Dir, "fruit-2.wasm"), p.Module())
		opened, err := project.Open(p.Dir)
		require.NoError(t, err)
		require.Equal(t, p, opened)
		require.Subset(t, files, []string{".gitignore", "README.md", "fixtures.json", "kvnode.json", p.Source})
		for _, file := range files {
			require.NotRegexp(t, `\{\{|NAME|\.tmpl`, read(t, p.Dir, file), file)
		}
	})
}

func TestAFunctionProjectHasNothingLeftOfTheHandler(t *testing.T) {
	for _, lang := range project.Languages() {
		p, files, err := project.CreateFunction(t.TempDir(), "counts", lang)
		require.NoError(t, err)
		for _, file := range files {
			require.NotRegexp(t, `fruit|A conflict handler`, read(t, p.Dir, file), file)
		}
	}
}

func TestTheFixturesOfAProjectHaveADeleteAndABase(t *testing.T) {
	for _, lang := range project.Languages() {
		cases, err := fixture.ReadFile(filepath.Join(create(t, lang).Dir, "fixtures.json"))
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(cases), 3)
		var deletes, bases int
		for _, c := range cases {
			require.NotNil(t, c.Want, c.Name)
			if c.Base != nil {
				bases++
			}
			for _, v := range c.Versions {
				if v.Deleted {
					deletes++
				}
			}
		}
		require.Positive(t, deletes, lang)
		require.Positive(t, bases, lang)
	}
}

// TestWhatTheReadmeOfAProjectNamesIsThere looks for every file of the SDK's copy that the page
// links or runs.
func TestWhatTheReadmeOfAProjectNamesIsThere(t *testing.T) {
	named := regexp.MustCompile("(?:\\(|`|^)(kvnode/[\\w./-]+)")
	forEachTemplate(t, func(t *testing.T, p project.Project, _ []string) {
		t.Helper()
		for _, match := range named.FindAllStringSubmatch(read(t, p.Dir, "README.md"), -1) {
			info, err := os.Stat(filepath.Join(p.Dir, match[1]))
			require.NoError(t, err)
			require.Equal(t, strings.HasSuffix(match[1], ".sh"), info.Mode()&0o111 != 0 && !info.IsDir(), match[1])
		}
	})
}

func TestTheSDKIsCopiedWithTheLicenseOfTheRepository(t *testing.T) {
	require.Equal(t, read(t, "..", "..", "..", "LICENSE"), read(t, create(t, "wat").Dir, "kvnode", "LICENSE"))
}

func TestCreateTakesTheNamesThatANodeTakes(t *testing.T) {
	for _, name := range []string{"Fruit", "2fruit", "fruit.c", "f", "a-b_c.D", "kvnode2", strings.Repeat("f", 128)} {
		p, _, err := project.Create(filepath.Join(t.TempDir(), "p"), name, "rust")
		require.NoError(t, err, name)
		opened, err := project.Open(p.Dir)
		require.NoError(t, err, name)
		require.Equal(t, p, opened)
	}
}

func TestCreateRefusesNamesThatANodeWouldNotTake(t *testing.T) {
	for _, name := range []string{"", "kvnode", "-fruit", "_fruit", "fruit/x", "..", "früchte", "fru it", strings.Repeat("f", 129)} {
		dir := filepath.Join(t.TempDir(), "p")
		_, _, err := project.Create(dir, name, "go")
		require.ErrorIs(t, err, project.ErrName, name)
		require.NoDirExists(t, dir)
	}
}

func TestCreateListsTheLanguagesWhenItDoesNotKnowOne(t *testing.T) {
	_, _, err := project.Create(t.TempDir(), "fruit", "cobol")
	require.ErrorIs(t, err, project.ErrLanguage)
	for _, lang := range project.Languages() {
		require.ErrorContains(t, err, lang)
	}
}

func TestCreateWritesOnlyWhereNothingIs(t *testing.T) {
	dir := t.TempDir()
	_, _, err := project.Create(dir, "fruit", "c")
	require.NoError(t, err, "an empty folder will do")
	_, _, err = project.Create(dir, "fruit", "go")
	require.ErrorIs(t, err, project.ErrNotEmpty)
	require.NoFileExists(t, filepath.Join(dir, "main.go"))
	_, _, err = project.Create(filepath.Join(dir, "fruit.c"), "fruit", "go")
	require.Error(t, err)
}

func TestOpenRefusesAnInvalidManifest(t *testing.T) {
	for _, manifest := range []string{
		``, `{"name":"fruit","lang":"c","source":"fruit.c","compiler":"tcc"}`, `{"name":"../fruit","lang":"c","source":"fruit.c"}`,
		`{"name":"fruit","lang":"cobol","source":"fruit.c"}`, `{"name":"fruit","lang":"c","source":"../fruit.c"}`, `{"name":"fruit","lang":"c"}`,
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "kvnode.json"), []byte(manifest), 0o600))
		_, err := project.Open(dir)
		require.ErrorIs(t, err, project.ErrManifest, manifest)
	}
	_, err := project.Open(t.TempDir())
	require.ErrorIs(t, err, project.ErrManifest)
	require.ErrorContains(t, err, "kvnode plugin new")
}

func TestManifestMayHaveBeenSavedAgainByAnEditor(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "kvnode.json")
	require.NoError(t, os.WriteFile(path, []byte("\ufeff{\r\n\"name\":\"fruit\",\r\n\"lang\":\"c\",\"source\":\"fruit.c\"}\r\n"), 0o600))
	p, err := project.Open(dir)
	require.NoError(t, err)
	require.Equal(t, "fruit.c", p.Source)
	require.NoError(t, os.WriteFile(path, []byte("{\"name\":\"fruit\",\n\"lang\":\"c\",}"), 0o600))
	_, err = project.Open(dir)
	require.ErrorContains(t, err, "kvnode.json: line 2: ")
}

func TestBuildMakesAModuleThatDecidesAsTheFixturesSayAndBreaksNoProperty(t *testing.T) {
	testsize.SkipUnlessFull(t)
	buildsAndPassesChecks(t, create(t, "go"))
}

func TestAFunctionProjectBuildsAndPassesItsChecks(t *testing.T) {
	testsize.SkipUnlessFull(t)
	p, _, err := project.CreateFunction(t.TempDir(), "counts", "go")
	require.NoError(t, err)
	buildsAndPassesChecks(t, p)
}

// buildsAndPassesChecks builds a project, runs its fixtures and checks its properties.
func buildsAndPassesChecks(t *testing.T, p project.Project) {
	t.Helper()
	var said bytes.Buffer
	require.NoError(t, p.Build(t.Context(), &said))
	require.Empty(t, said.String())
	cases, err := fixture.ReadFile(filepath.Join(p.Dir, "fixtures.json"))
	require.NoError(t, err)
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, host.Close(context.WithoutCancel(t.Context()))) }()
	m, err := host.Load(t.Context(), []byte(read(t, p.Module())), plugins.Limits{})
	require.NoError(t, err)
	require.Equal(t, cases[0].Sequence == nil, m.Info().ThreeWay, "a new handler is three-way")
	results, err := fixture.Run(t.Context(), fixture.ThreeWay(m), cases)
	require.NoError(t, err)
	for _, r := range results {
		require.True(t, r.Passed, "%s: %s %s", r.Case, r.Difference, r.Trap)
	}
	report, err := check.Run(t.Context(), []byte(read(t, p.Module())), check.Config{Runs: 20, Fixtures: cases})
	require.NoError(t, err)
	require.Empty(t, report.Broken(), report.Laws)
}

func TestTheTestOfAGoProjectPasses(t *testing.T) {
	testsize.SkipUnlessFull(t) // it compiles and vets the standard library with flags of its own
	p := create(t, "go")
	for _, args := range [][]string{{"vet", "./..."}, {"test", "."}} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = p.Dir
		said, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", said)
	}
}

func TestBuildShowsWhatTheToolsSay(t *testing.T) {
	p := create(t, "go")
	require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "main.go"), []byte("package main\n\nfunc main() { merge }\n"), 0o600))
	var said bytes.Buffer
	require.ErrorIs(t, p.Build(t.Context(), &said), project.ErrBuild)
	require.Contains(t, said.String(), "main.go:3:15: undefined: merge")
}

func TestBuildSaysWhatToInstall(t *testing.T) {
	p := create(t, "c")
	t.Setenv("CLANG", filepath.Join(t.TempDir(), "clang"))
	err := p.Build(t.Context(), new(bytes.Buffer))
	require.ErrorIs(t, err, project.ErrTool)
	require.ErrorContains(t, err, "apt-get install clang lld")
	t.Setenv("PATH", t.TempDir())
	require.ErrorIs(t, p.Build(t.Context(), new(bytes.Buffer)), project.ErrTool, "there is no shell")
}

func TestBuildEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, create(t, "c").Build(ctx, new(bytes.Buffer)), context.Canceled)
}

func TestARustcWithoutTheTargetIsToldHowToGetIt(t *testing.T) {
	rustc := filepath.Join(t.TempDir(), "rustc")
	require.NoError(t, os.WriteFile(rustc, []byte("#!/bin/sh\nexit 1\n"), 0o700))
	t.Setenv("RUSTC", rustc)
	if testsize.Pick(true, false) {
		useFakeRustc(t) // a real one takes seconds
	}
	var said bytes.Buffer
	if err := create(t, "rust").Build(t.Context(), &said); err == nil {
		require.Contains(t, said.String(), rustc+" lacks the target wasm32-unknown-unknown, and ")
	}
	require.Contains(t, said.String(), "rustup target add wasm32-unknown-unknown")
}

func TestTheLanguageSelectsTheCompilerOfATypeScriptFile(t *testing.T) {
	t.Setenv("KVNODE_TOOLCHAINS", t.TempDir())
	t.Setenv("ASC", "")
	for lang, tool := range map[string]string{"typescript": "esbuild@", "assemblyscript": "assemblyscript@"} {
		var said bytes.Buffer
		require.ErrorIs(t, create(t, lang).Build(t.Context(), &said), project.ErrTool)
		require.Contains(t, said.String(), tool)
	}
}

func TestRustIsBuiltByCargoIfThereIsOne(t *testing.T) {
	const script = `#!/bin/sh
echo from cargo >"a b.wasm"
echo '{"filenames":["libkvnode.rlib"]}'
echo '{"filenames":["a b.wasm","libhandler.rlib"]}'
`
	useFakeRustc(t)
	cargo := filepath.Join(t.TempDir(), "cargo")
	t.Setenv("RUSTC", "")
	t.Setenv("CARGO", cargo)
	p := create(t, "rust")
	var said bytes.Buffer
	require.NoError(t, p.Build(t.Context(), &said))
	require.Contains(t, said.String(), "Cargo.toml is ignored: install cargo")

	require.NoError(t, os.WriteFile(cargo, []byte(script), 0o700))
	require.NoError(t, p.Build(t.Context(), &said))
	require.Regexp(t, "^from cargo\n", read(t, p.Module()))
}

func TestAFailedBuildSaysThatAnOldSDKIgnoresLibraries(t *testing.T) {
	p := create(t, "rust")
	require.NoError(t, os.WriteFile(filepath.Join(p.Dir, "kvnode", "build.sh"), []byte("exit 1"), 0o600))
	err := p.Build(t.Context(), new(bytes.Buffer))
	require.ErrorIs(t, err, project.ErrBuild)
	require.ErrorContains(t, err, "too old for libraries")
}

// useFakeRustc puts a rustc first in PATH that has every target and writes empty files.
func useFakeRustc(t *testing.T) {
	t.Helper()
	const script = `#!/bin/sh
if [ "$1" = --print ]; then echo /; fi
while [ $# -gt 1 ]; do
	if [ "$1" = -o ]; then : >"$2"; fi
	shift
done
`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rustc"), []byte(script), 0o700))
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv("LINKER", "unused")
}
