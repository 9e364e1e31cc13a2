//go:build linux

package compose

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"golang.org/x/sys/unix"
)

const userFiles = `-- .ssh/key --
TOKEN=hunter2
-- .ssh/.env --
TOKEN=hunter2
-- .ssh/base.yaml --
services: {base: {image: hunter2}}
-- .ssh/deep/file --
`

// newHome creates the user's home directory, and the project ~/shop from an archive. A file whose text is "-> TARGET" becomes
// a link. $ROOT stands for the home directory.
func newHome(t *testing.T, archive string) (home, project string) {
	t.Helper()
	home, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	t.Setenv("HOME", home)
	for _, f := range txtar.Parse([]byte(userFiles)).Files {
		save(t, home, f.Name, string(f.Data))
	}
	project = filepath.Join(home, "shop")
	for _, f := range txtar.Parse([]byte("-- compose.yaml --\n" + strings.ReplaceAll(archive, "$ROOT", home))).Files {
		if target, ok := strings.CutPrefix(string(f.Data), "-> "); ok {
			link := filepath.Join(project, f.Name)
			must(t, os.MkdirAll(filepath.Dir(link), 0o755))
			must(t, os.Symlink(strings.TrimSpace(target), link))
		} else {
			save(t, project, f.Name, string(f.Data))
		}
	}
	return home, project
}

// watchOpens returns a function that reports whether any program has opened dir, or a file in it, since the call.
func watchOpens(t *testing.T, dir string) func() bool {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Close(fd)) })
	_, err = unix.InotifyAddWatch(fd, dir, unix.IN_OPEN)
	must(t, err)
	return func() bool {
		_, err := unix.Read(fd, make([]byte, 4096))
		return !errors.Is(err, unix.EAGAIN)
	}
}

// firstRequests loads a project, and declines. It returns "" if the project loads without a question.
func firstRequests(t *testing.T, o Options) (list string) {
	t.Helper()
	declined := errors.New("declined")
	o.Allow = func(requests []string) error {
		list = strings.Join(requests, "\n")
		return declined
	}
	p, err := Load(t.Context(), o)
	if list == "" {
		must(t, err)
	} else if p != nil || !errors.Is(err, declined) {
		t.Errorf("after a no, Load returns %v, %v", p, err)
	}
	return list
}

const (
	web       = "services: {web: {image: x}}\n"
	buildWith = "services: {web: {build: {dockerfile_inline: FROM scratch, "
)

func TestNothingOutsideIsReadWithoutConsent(t *testing.T) {
	for name, archive := range map[string]string{
		"secret":              "services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {file: ~/.ssh/key}}",
		"config":              "services: {web: {image: x, configs: [c]}}\nconfigs: {c: {file: $ROOT/.ssh/key}}",
		"dots after a link":   "services: {web: {image: x, configs: [c]}}\nconfigs: {c: {file: $ROOT/shop/d/../key}}\n-- d --\n-> ../.ssh/deep",
		"env_file":            "services: {web: {image: x, env_file: ~/.ssh/key}}",
		"linked env_file":     "services: {web: {image: x, env_file: d/key}}\n-- d --\n-> ../.ssh",
		"label_file":          "services: {web: {image: x, label_file: ../.ssh/key}}",
		"linked .env":         web + "-- .env --\n-> ../.ssh/key",
		"linked main file":    "-> ../.ssh/base.yaml",
		"linked override":     web + "-- compose.override.yaml --\n-> ../.ssh/base.yaml",
		"COMPOSE_FILE":        web + "-- .env --\nCOMPOSE_FILE=../.ssh/base.yaml",
		"include":             "include: [../.ssh/base.yaml]",
		"include's env_file":  "include: [{path: a.yaml, env_file: ../.ssh/key}]\n-- a.yaml --\n" + web,
		"include's .env":      "include: [a/a.yaml]\n-- a/.env --\n-> ../../.ssh/key\n-- a/a.yaml --\n" + web,
		"project_directory":   "include: [{path: a.yaml, project_directory: ../.ssh}]\n-- a.yaml --\n" + web,
		"include by its .env": "include: [a/a.yaml]\n-- a/.env --\nP=../../.ssh\n-- a/a.yaml --\ninclude: ['${P}/base.yaml']",
		"include by the name": "name: d\ninclude: ['${COMPOSE_PROJECT_NAME}/base.yaml']\n-- d --\n-> ../.ssh",
		"include in base64":   "include: [!!binary ZC55YW1s]\n-- ZC55YW1s --\n" + web + "-- d.yaml --\n-> ../.ssh/base.yaml",
		"uncovered include":   "<<: {include: [../.ssh/base.yaml]}\ninclude: !reset []",
		"nested env_file, which begins in the current directory": "include: [a/a.yaml]\n-- a/a.yaml --\n" +
			"include: [{path: b.yaml, env_file: ../.ssh/key}]\n-- a/b.yaml --\n" + web + "-- .ssh/key --",
		"extends": "services: {web: {extends: {file: ../.ssh/base.yaml, service: base}}}",
		"nested extends": "include: [a/a.yaml]\n-- a/.env --\nP=~/.ssh\n-- a/a.yaml --\nservices: {web: {extends: {file: b.yaml, service: b}}}\n" +
			"-- a/b.yaml --\nservices: {b: {extends: {file: '${P}/base.yaml', service: base}}}",
	} {
		t.Run(name, func(t *testing.T) {
			home, project := newHome(t, archive)
			t.Chdir(home)
			wasOpened := watchOpens(t, filepath.Join(home, ".ssh"))
			for _, preview := range []bool{false, true} {
				expect(t, firstRequests(t, Options{Dir: project, Preview: preview}), "reads "+home+"/.ssh/\n! hunter2")
			}
			if _, err := Load(t.Context(), Options{Dir: project}); err == nil {
				t.Error("the project loads without Allow")
			}
			if wasOpened() {
				t.Error("a file in ~/.ssh was opened without consent")
			}
			load(t, Options{Dir: project})
			if !wasOpened() {
				t.Error("no file in ~/.ssh is read after consent")
			}
		})
	}
}

func TestAPassedVariableIsListedWithItsLine(t *testing.T) {
	_, project := newHome(t, "services:\n  web:\n    image: x\n    environment: [TOKEN]\n")
	got := firstRequests(t, Options{Dir: project, Env: []string{"TOKEN=hunter2"}})
	expect(t, got, "compose.yaml:4: uses the variable TOKEN")
}

func TestAProxyLoginNeedsConsent(t *testing.T) {
	_, project := newHome(t, buildWith+"}}}")
	shell := []string{"HTTPS_PROXY=http://ada:hunter2@proxy.test", "http_proxy=http://proxy.test", "EMAIL=ada@a.test"}
	got := firstRequests(t, Options{Dir: project, Env: shell})
	expect(t, got, "the login in your shell's HTTPS_PROXY\n! hunter2\n! http_proxy\n! EMAIL")
}

func TestBuildsVariablesAndNodeAccessNeedConsent(t *testing.T) {
	const variable = "uses the variable TOKEN from your shell"
	for archive, want := range map[string]string{
		buildWith + "context: '~'}}}":                                         "gives a build $ROOT as its context",
		buildWith + "context: d}}}\n-- d --\n-> ../.ssh":                      "$ROOT/.ssh (through d) as its context",
		buildWith + "}}}\n-- .dockerignore --\n-> ../.ssh/key":                "as an ignore file",
		buildWith + "additional_contexts: {a: ../.ssh}}}}":                    "$ROOT/.ssh as an additional context",
		buildWith + "additional_contexts: {a: 'oci-layout://$ROOT/a'}}}}":     "fetch oci-layout://$ROOT/a",
		buildWith + "additional_contexts: {a: 'https://u:hunter2@a.test'}}}}": "fetch https://a.test",
		buildWith + "secrets: [s]}}}\nsecrets: {s: {file: ~/.ssh/key}}":       "$ROOT/.ssh/key as a secret",
		buildWith + "ssh: [default]}}}":                                       "your SSH agent",
		buildWith + "ssh: ['a=key,$ROOT/.ssh/key']}}}":                        "$ROOT/.ssh/key as an SSH key",
		buildWith + "network: host}}}":                                        `the network "host"`,
		buildWith + "extra_hosts: ['a:host-gateway']}}}":                      "the address of this machine",
		buildWith + "cache_from: ['type=local,src=a,SRC=$ROOT/.ssh']}}}":      "$ROOT/.ssh as a cache",
		buildWith + "cache_from: ['type=s3,secret_access_key=hunter2']}}}":    "type=s3 with your logins",
		buildWith + "cache_to: ['type=local,dest=../.ssh']}}}":                "writes the build cache type=local,dest=../.ssh",
		buildWith + "cache_to: [a.test/cache]}}}":                             "writes the build cache type=registry,ref=a.test/cache",
		"services: {web: {build: .}}\n-- Dockerfile --\n-> ../.ssh/key":       "$ROOT/.ssh/key (through Dockerfile) as its Dockerfile",
		"services: {web: {build: {dockerfile: a.in}}}\n-- a.in --":            "can #include",
		"services: {web: {image: x, network_mode: host}}":                     "network_mode: host",
		"services: {web: {image: x, privileged: true}}":                       "full access to its node",

		buildWith + "args: [TOKEN]}}}":                                                    variable,
		buildWith + "secrets: [s]}}}\nsecrets: {s: {environment: TOKEN}}":                 variable,
		"services: {web: {image: x, secrets: [s]}}\nsecrets: {s: {environment: TOKEN}}":   variable,
		"services: {web: {image: x, command: ['${A:-$TOKEN}']}}":                          variable,
		"services: {web: {image: x, environment: [TOKEN]}}":                               variable,
		"services: {web: {image: x, env_file: [{path: a, format: raw}]}}\n-- a --\nTOKEN": variable,
		"services: {web: {image: x, env_file: a}}\n-- a --\nTOKEN":                        variable,
		web + "-- .env --\nA=$TOKEN":                                                      variable,
		"include: [a/a.yaml]\n-- a/.env --\nA=$TOKEN\n-- a/a.yaml --\n" + web:             variable,
	} {
		t.Run("", func(t *testing.T) {
			home, project := newHome(t, archive)
			want := strings.ReplaceAll(want, "$ROOT", home) + "\n! hunter2"
			o := Options{Dir: project, Env: []string{"TOKEN=hunter2"}}
			expect(t, firstRequests(t, o), want)
			expectMessages(t, load(t, o).Notes, nil)

			o.Preview = true
			p, err := Load(t.Context(), o)
			must(t, err)
			expect(t, strings.Join(p.Notes, "\n"), "a deploy asks for confirmation..."+want)
		})
	}
}

func TestRejectedEvenWithConsent(t *testing.T) {
	const mount = "services: {web: {image: x, volumes: ["
	for archive, want := range map[string]string{
		mount + "'../.ssh:/a:ro']}}":                                                                        "/.ssh, which is outside the project",
		mount + "'../missing:/a']}}":                                                                        "/missing, which is outside the project",
		mount + "'./d:/a:ro']}}\n-- d --\n-> ../.ssh":                                                       "/.ssh, which is outside the project",
		mount + "'./d/key:/a:ro']}}\n-- d --\n-> ../.ssh":                                                   "/.ssh/key, which is outside the project",
		mount + "'$ROOT/shop/d:/a:ro']}}\n-- d --\n-> ../.ssh":                                              "a path on one machine",
		mount + "'./d:/a:ro']}}\n-- d/e/f --\n-> ../../../.ssh/key":                                         "does not resolve to a path inside",
		buildWith + "additional_contexts: {'a=b': .}}}}":                                                    "do not accept =",
		buildWith + `secrets: [{source: s, target: "TOKEN\n"}]}}}` + "\nsecrets: {s: {file: compose.yaml}}": "line break",
		"include: [{path: a.yaml, env_file: !reset a}]\n-- a.yaml --\n" + web:                               "without !reset",
		"services: {a: {extends: {file: a.yaml, service: b}}}\n-- a.yaml --\nservices: {b: null}":           "the service is empty",
	} {
		t.Run("", func(t *testing.T) {
			home, project := newHome(t, archive)
			wasOpened := watchOpens(t, filepath.Join(home, ".ssh"))
			expectRefusals(t, project, want)
			if wasOpened() {
				t.Error("a file in ~/.ssh was opened")
			}
		})
	}
}

func TestBoundary(t *testing.T) {
	const text = "services: {web: {image: x, env_file: ../common.env}}"
	for _, c := range []struct {
		name, git, project string
		asks               bool
	}{
		{"no repository", "", "home/code/shop", true},
		{"a repository", "home/code/.git/HEAD", "home/code/shop", false},
		{"a .git directory that is no repository", "home/code/.git/config", "home/code/shop", true},
		{"a work tree", "home/code/.git", "home/code/shop", false},
		{"the project's own repository", "home/code/shop/.git/HEAD", "home/code/shop", true},
		{"the home directory is the repository", "home/.git/HEAD", "home/code/shop", true},
		{"the repository contains the home directory", ".git/HEAD", "srv/shop", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			save(t, root, "home/.profile", "")
			must(t, os.Symlink("home", filepath.Join(root, "link")))
			t.Setenv("HOME", filepath.Join(root, "link"))
			if c.git != "" {
				save(t, root, c.git, "[core]\nworktree = /\n")
			}
			save(t, root, c.project+"/compose.yaml", text)
			save(t, root, c.project+"/../common.env", "A=1")
			o := Options{Dir: filepath.Join(root, c.project)}
			if got := firstRequests(t, o); (got != "") != c.asks {
				t.Errorf("the requests are %q", got)
			}
			t.Setenv("HOME", "")
			expect(t, firstRequests(t, o), "common.env")
		})
	}
}

func TestProjectInTheHomeDirectory(t *testing.T) {
	home, _ := newHome(t, web)
	save(t, home, ".env", "A=1")
	save(t, home, "compose.yaml", "services: {a: {build: {dockerfile_inline: x}, volumes: ['./.ssh:/a:ro', './shop:/b:ro']}}")
	expect(t, firstRequests(t, Options{Dir: home}), "reads "+home+"/.ssh\n"+home+" as its context\n! /shop\n! .env")
}

func TestOwnFilesNeedNoConsent(t *testing.T) {
	home, project := newHome(t, `include: [a/a.yaml]
services:
  web:
    build: {context: a, network: none, cache_from: ["shop:1"], cache_to: [type=inline], additional_contexts: {b: "docker-image://b"}}
    environment: {TZ: UTC, DIR: $HOME}
    volumes: ["./link:/a:ro"]
-- link --
-> a
-- a/Dockerfile --
-- a/a.yaml --
services: {a: {extends: {file: ../base.yaml, service: web}}}
-- base.yaml --
`+web)
	must(t, os.Symlink("shop", filepath.Join(home, "link")))
	for _, o := range []Options{
		{Dir: project, Env: []string{"TZ=UTC", "HOME=" + home}},
		{Dir: filepath.Join(home, "link")},
		{Dir: project, EnvFiles: []string{"../.ssh/key"}, Files: []string{"compose.yaml", "../.ssh/base.yaml"}},
		{Dir: project, Env: []string{"COMPOSE_FILE=../.ssh/base.yaml"}},
	} {
		if got := firstRequests(t, o); got != "" {
			t.Errorf("%+v asks for %s", o, got)
		}
	}
}

func TestAllowedFileNeedsMore(t *testing.T) {
	home, project := newHome(t, "include: [../a.yaml]\n-- ../a.yaml --\nservices: {a: {image: x, env_file: .ssh/key}}")
	var lists []string
	_, err := Load(t.Context(), Options{Dir: project, Allow: func(requests []string) error {
		lists = append(lists, strings.Join(requests, ";"))
		return nil
	}})
	must(t, err)
	expectMessages(t, lists, []string{"compose.yaml:1: reads " + home + "/a.yaml", "a.yaml:1: reads " + home + "/.ssh/key"})
}

func TestPathThatIsTooLongToExamine(t *testing.T) {
	home, project := newHome(t, web)
	long := strings.Repeat("d", 250)
	path := project
	for range 20 {
		must(t, os.Mkdir(filepath.Join(path, long), 0o755))
		must(t, os.Symlink(long, filepath.Join(path, "s")))
		path = filepath.Join(path, "s")
	}
	must(t, os.Symlink(filepath.Join(home, ".ssh/key"), filepath.Join(path, "key")))
	save(t, project, "compose.yaml", "services: {a: {image: x, env_file: "+path+"/key}}")
	expect(t, firstRequests(t, Options{Dir: project}), "reads an unknown location")
}

func TestOnlyPlainImagesNeedNoConsent(t *testing.T) {
	requests := func(option string) string {
		_, project := newHome(t, buildWith+option+"}}}")
		return firstRequests(t, Options{Dir: project})
	}
	check := func(image string, asks bool) {
		for _, option := range []string{
			"additional_contexts: {a: 'docker-image://" + image + "'}",
			"cache_from: ['" + image + "']",
			"cache_from: ['type=registry,ref=" + image + "']",
		} {
			if got := requests(option); strings.Contains(got, image) != asks {
				t.Errorf("%s: the requests are %q", option, got)
			}
		}
	}
	for _, image := range []string{
		"oci-archive:../../out/a.tar", "oci-archive:link.tar", "docker-archive:a.tar", "oci:a", "oci:5000/a", "dir:a", "sif:a.sif",
		"containers-storage:a", "docker-daemon:a", "tarball:a.tar", "ostree:a", "atomic:a", "future:/a", "future:1/../../a",
	} {
		check(image, true)
		expect(t, requests("additional_contexts: {a: 'container-image://"+image+"'}"), image)
	}
	for _, image := range []string{"a", "oci", "docker:27", "dir/a:1", "a.test:5000/b/c_d:1.2-x", "a:1@sha256:" + strings.Repeat("0f", 32)} {
		check(image, false)
	}
}

func TestOptionalEnvFileNeedsConsentOnlyIfItExists(t *testing.T) {
	for envFile, asks := range map[string]bool{
		"{path: ../missing, required: false}":  false,
		"{path: dangling, required: false}":    false,
		"{path: ../.ssh/key, required: false}": true,
		"{path: link, required: false}":        true,
		"{path: ../missing}":                   true,
	} {
		_, project := newHome(t, "services: {web: {image: x, env_file: ["+envFile+"]}}\n"+
			"-- dangling --\n-> ../missing\n-- link --\n-> ../.ssh/key")
		if got := firstRequests(t, Options{Dir: project}); (got != "") != asks {
			t.Errorf("%s: the requests are %q", envFile, got)
		}
	}
}

func TestComposeFileIsAttributedToDotEnv(t *testing.T) {
	home, project := newHome(t, web+"-- .env --\nCOMPOSE_FILE=../.ssh/base.yaml")
	want := ".env: reads " + home + "/.ssh/base.yaml"
	if got := firstRequests(t, Options{Dir: project}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSelectedReadsNothingOutside(t *testing.T) {
	home, project := newHome(t, web+"-- a/.env --\n-> ../../.ssh/key")
	wasOpened := watchOpens(t, filepath.Join(home, ".ssh"))
	selected, notes := Selected(Options{Dir: filepath.Join(project, "a")})
	expectMessages(t, notes, []string{".env: Holt did not look for COMPOSE_FILE in this file, because it leads outside"})
	if selected || wasOpened() {
		t.Errorf("selected is %t, or a file in ~/.ssh was opened", selected)
	}
}
