package sshinstall

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/shellword"
	"github.com/holt-project/holt/internal/testkit"
)

// TestMain lets the test binary stand in for holt install session. Its commands return their arguments and their input.
func TestMain(m *testing.M) {
	if !slices.Equal(os.Args[1:], []string{"install", "session"}) {
		os.Exit(m.Run())
	}
	echo := func(_ context.Context, c Command) (Output, error) {
		return Output{Stdout: strings.Join(c.Args, "|") + c.Input}, nil
	}
	if Serve(context.Background(), Host{Run: echo}, os.Stdin, os.Stdout) != nil {
		os.Exit(1)
	}
}

// standIn returns a holt that starts the test binary. It is larger than any pipe's buffer.
func standIn(t *testing.T) binaries {
	self, err := os.Executable()
	testkit.Must(t, err)
	padding := make([]byte, 1<<20)
	_, _ = rand.Read(padding)
	content := fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\"\n%x", shellword.Quote(self), padding)
	return binaries{runtime.GOARCH: {content: content, sha256: fmt.Sprintf("%x", sha256.Sum256(content))}}
}

// programs puts shell scripts at the front of the PATH.
func programs(t *testing.T, scripts map[string]string) {
	dir := t.TempDir()
	for name, script := range scripts {
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// useSession checks that text arrives unchanged, and that the copy of holt in tempDir disappears.
func useSession(t *testing.T, destination, tempDir string) *session {
	t.Helper()
	s, err := connect(t.Context(), destination, standIn(t), io.Discard)
	testkit.Must(t, err)
	out, err := (&remote{session: s}).run(Command{Args: []string{"$(id)", "it's\n"}, Input: "`id`"})
	if err != nil || out != "$(id)|it's\n`id`" {
		t.Errorf("got %q, %v", out, err)
	}
	during, _ := filepath.Glob(tempDir + "/*/holt")
	s.close()
	after, _ := filepath.Glob(tempDir + "/*")
	if len(during) != 1 || len(after) != 0 {
		t.Errorf("during the session there was %v, and afterward %v", during, after)
	}
	return s
}

func TestSessionWithSudo(t *testing.T) {
	tempDir := t.TempDir()
	programs(t, map[string]string{
		"ssh": `[ "$1" != -G ] || exit 0; while [ "$1" != -- ]; do shift; done; printf 'Welcome'; TMPDIR=` + tempDir + ` exec sh -c "$3"`,
		"id":  "echo 1000",
		"sudo": `[ "$1" = -n ] && [ -z "$NEEDS_PASSWORD" ] || { echo a password is required >&2; exit 1; }
			shift; exec "$@"`,
	})
	useSession(t, "ann@a", tempDir)

	_, err := connect(t.Context(), "ann@a", binaries{}, io.Discard)
	wantText(t, fmt.Sprint(err), "needs Holt for "+runtime.GOARCH)

	damaged := standIn(t)
	damaged[runtime.GOARCH].content[100]++
	_, err = connect(t.Context(), "ann@a", damaged, io.Discard)
	wantText(t, fmt.Sprint(err), "the copy of holt is incomplete")

	t.Setenv("NEEDS_PASSWORD", "yes")
	var messages strings.Builder
	_, err = connect(t.Context(), "ann@a", standIn(t), &messages)
	wantText(t, fmt.Sprint(&messages, err), "a password is required", "sudo without a password")
}

func TestACopyFromBeforeAPowerCutIsRemoved(t *testing.T) {
	tempDir := t.TempDir()
	programs(t, map[string]string{
		"ssh": `[ "$1" != -G ] || exit 0; while [ "$1" != -- ]; do shift; done; TMPDIR=` + tempDir + ` exec sh -c "$3"`,
		"id":  "echo 0",
	})
	stale := filepath.Join(tempDir, "holt-install.00000000-0000-0000-0000-000000000000.abcdef")
	unrelated := filepath.Join(tempDir, "holt-install.log")
	testkit.Must(t, os.WriteFile(unrelated, nil, 0o600))
	testkit.Must(t, os.Mkdir(stale, 0o700))
	for range 2 { // the second session must leave the copy of the first alone
		s, err := connect(t.Context(), "a", standIn(t), io.Discard)
		testkit.Must(t, err)
		defer s.close()
	}
	if err := os.Remove(unrelated); err != nil {
		t.Errorf("a file of the user is gone: %v", err)
	}
	if left, _ := filepath.Glob(tempDir + "/*"); len(left) != 2 || slices.Contains(left, stale) {
		t.Errorf("with two sessions, these directories exist: %q", left)
	}
}

// TestSessionWithOpenSSH runs sshd as the ProxyCommand, in its own namespaces, so no port is opened.
func TestSessionWithOpenSSH(t *testing.T) {
	testkit.RequireRoot(t)
	ssh, err := exec.LookPath("ssh")
	if _, serverErr := os.Stat("/usr/sbin/sshd"); err != nil || serverErr != nil {
		testkit.NotApplicable(t, "OpenSSH's client and server are not installed")
	}
	dir := t.TempDir()
	tempDir := t.TempDir()
	setUp := exec.CommandContext(t.Context(), "sh", "-ec", `
		for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done
		echo "known $(cat host.pub)" >known_hosts
		printf '%s\n' "HostKey $PWD/host" "AuthorizedKeysFile $PWD/user.pub" 'StrictModes no' 'PermitUserRC no' "SetEnv TMPDIR=$1" >sshd_config
		printf '%s\n' 'Host web' 'HostKeyAlias known' 'RequestTTY force' 'RemoteCommand tmux' 'Host *' 'HostName 198.51.100.1' 'User root' \
			'BatchMode yes' 'IdentityAgent none' "IdentityFile $PWD/user" "UserKnownHostsFile $PWD/known_hosts" \
			"ProxyCommand unshare -mn sh -ec 'mount -t tmpfs none /run; mkdir /run/sshd; exec /usr/sbin/sshd -i -f $PWD/sshd_config'" >config`,
		"sh", tempDir)
	setUp.Dir = dir
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	programs(t, map[string]string{"ssh": fmt.Sprintf(`exec %s -F %s/config "$@"`, ssh, dir)})

	if s := useSession(t, "web", tempDir); fmt.Sprint(s.dialed) != "[198.51.100.1]" {
		t.Errorf("the alias was resolved to %v", s.dialed)
	}
	var messages strings.Builder
	_, err = connect(t.Context(), "stranger", standIn(t), &messages)
	wantText(t, fmt.Sprint(&messages, err), "Host key verification failed", "cannot log in")
}

func TestDestinations(t *testing.T) {
	for destination, valid := range map[string]bool{
		"web": true, "root@a": true, "ssh://ann@a:2222": true, "root@2001:db8::1": true,
		"": false, "root@": false, "-oProxyCommand=x": false, "-l@a": false, "root@-x": false, "a b": false, "a\n": false,
	} {
		if err := validateDestination(destination); (err == nil) != valid {
			t.Errorf("%q: %v", destination, err)
		}
	}
}

func TestArchives(t *testing.T) {
	program, err := os.ReadFile("/bin/true")
	testkit.Must(t, err)
	pack := func(holt, summed []byte) string {
		var archive bytes.Buffer
		compressed := gzip.NewWriter(&archive)
		entries := tar.NewWriter(compressed)
		for name, content := range map[string][]byte{"holt": holt, "SHA256SUMS": fmt.Appendf(nil, "%x  holt\n", sha256.Sum256(summed))} {
			testkit.Must(t, entries.WriteHeader(&tar.Header{Name: "holt-v1-linux/" + name, Size: int64(len(content))}))
			_, err := entries.Write(content)
			testkit.Must(t, err)
		}
		testkit.Must(t, entries.Close())
		testkit.Must(t, compressed.Close())
		file := filepath.Join(t.TempDir(), "holt.tar.gz")
		testkit.Must(t, os.WriteFile(file, archive.Bytes(), 0o600))
		return file
	}
	all, err := loadBinaries([]string{pack(program, program)})
	if err != nil || !bytes.Equal(all[runtime.GOARCH].content, program) {
		t.Errorf("a valid archive: %v", err)
	}
	_, err = all.forMachine("Linux", "armv7l")
	wantText(t, fmt.Sprint(err), "needs Linux on amd64 or arm64")

	for want, files := range map[string][]string{
		"does not match its checksum": {pack(program, nil)},
		"not Holt for Linux":          {pack([]byte("Mach-O"), []byte("Mach-O"))},
		"one file for each":           {"/bin/true", "/bin/true"},
	} {
		_, err := loadBinaries(files)
		wantText(t, fmt.Sprint(err), want)
	}
}
