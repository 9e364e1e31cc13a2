package upgrade_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"aead.dev/minisign"
	"golang.org/x/text/encoding/unicode"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade"
	"github.com/holt-project/holt/internal/upgrade/upgradetest"
)

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	testkit.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

// asSaved returns a file of minisign as editors, shells and people leave it.
func asSaved(t *testing.T, text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	testkit.Must(t, err)
	_, bare, _ := strings.Cut(text, "\n")
	return map[string]string{
		"unchanged": text, "CRLF": crlf, "BOM": "\ufeff" + text, "UTF-16": utf16, "no comment": bare, "BOM and no comment": "\ufeff" + bare,
		"no last newline": strings.TrimSpace(text), "empty lines": "\n" + strings.ReplaceAll(text, "\n", "\n\n"),
		"indented": "  " + strings.ReplaceAll(text, "\n", "\n  "),
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	s := upgradetest.NewSigner(t)
	binary := fileWith(t, "binary")
	for name, text := range asSaved(t, "untrusted comment: a key\n"+s.Public.String()+"\n") {
		if keys, err := upgrade.ReadKeys(fileWith(t, text)); err != nil || !slices.Equal(keys, s.Keys()) {
			t.Errorf("key, %s: got %q, %v", name, []string(keys), err)
		}
	}
	signed := minisign.NewReader(strings.NewReader("binary"))
	_, err := io.ReadAll(signed)
	testkit.Must(t, err)
	for name, text := range asSaved(t, string(signed.SignWithComments(s.Secret, "für alle ", "a signature"))) {
		signature, err := upgrade.ReadSignature(fileWith(t, text))
		wantError(t, "signature, "+name, errors.Join(err, upgrade.Required{"a": s.Keys()}.VerifyFile(binary, signature)), "")
	}
}

func TestBadFilesAreRefusedWithTheCause(t *testing.T) {
	s := upgradetest.NewSigner(t)
	key := s.Public.String()
	signature := s.Sign(nil)
	secret, err := s.Secret.MarshalText()
	testkit.Must(t, err)
	for text, want := range map[string]string{
		"":                           "holds no public key",
		"untrusted comment: a key\n": "holds no public key",
		key + "\n" + key[:40]:        "line 2 is not a public key",
		key + key:                    "line 1 is not a public key",
		"ssh-ed25519 AAAA":           "line 1 is not a public key",
		signature:                    "line 2 is not a public key",
		string(secret):               "holds a secret key",
		base64.StdEncoding.EncodeToString([]byte("EdScB2" + strings.Repeat("x", 152))): "holds a secret key",
		strings.Repeat(key+"\n", 1000): "is larger than",
	} {
		_, err := upgrade.ReadKeys(fileWith(t, text))
		wantError(t, "key", err, want)
	}
	for text, want := range map[string]string{
		"":                                "copy the whole file again",
		key:                               "copy the whole file again",
		strings.Split(signature, "\n")[1]: "copy the whole file again",
		signature + signature:             "copy the whole file again",
		signature[:len(signature)-9]:      "invalid comment signature length",
	} {
		_, err := upgrade.ReadSignature(fileWith(t, text))
		wantError(t, "signature", err, want)
	}
}

func TestARefusedBinaryNeverArrivesWhole(t *testing.T) {
	old := upgradetest.NewSigner(t)
	next := upgradetest.NewSigner(t)
	binary := []byte("binary")
	both := slices.Concat(old.Keys(), next.Keys())
	only := upgrade.Required{"a": old.Keys()}
	// This key has the ID of the old key.
	raw, err := base64.StdEncoding.DecodeString(old.Public.String())
	testkit.Must(t, err)
	raw[len(raw)-1]++
	twin := upgrade.Keys{base64.StdEncoding.EncodeToString(raw)}
	for _, c := range []struct {
		name      string
		required  upgrade.Required
		sent      string
		signature string
		want      string
	}{
		{"no keys", nil, "binary", "", ""},
		{"signed", only, "binary", old.Sign(binary), ""},
		{"bytes beyond the size", only, "binary and more", old.Sign(binary), ""},
		{"either of two keys", upgrade.Required{"a": both}, "binary", next.Sign(binary), ""},
		{"the common key", upgrade.Required{"a": both, "b": old.Keys()}, "binary", old.Sign(binary), ""},
		{"a key that b lacks", upgrade.Required{"a": both, "b": old.Keys()}, "binary", next.Sign(binary),
			"b requires the key " + old.Keys().String()},
		{"b has another key with that ID", upgrade.Required{"a": both, "b": twin}, "binary", old.Sign(binary), "does not match"},
		{"an invalid key", upgrade.Required{"a": {"x"}}, "binary", old.Sign(binary), "a requires the key"},
		{"unsigned", only, "binary", "", "has no signature"},
		{"malformed", only, "binary", "x", "malformed"},
		{"another key", only, "binary", next.Sign(binary), "is signed by the key " + next.Keys().String()},
		{"changed", only, "binarY", old.Sign(binary), "does not match"},
		{"changed comment", only, "binary", strings.Replace(old.Sign(binary), "timestamp", "time", 1), "does not match"},
		{"the start of a signed binary", only, "binary and more", old.Sign([]byte("binary and more")), "does not match"},
		{"cut off", only, "bin", old.Sign([]byte("bin")), "is missing 3 bytes"},
		{"legacy", only, "binary", string(minisign.Sign(old.Secret, binary)), "legacy format"},
	} {
		for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader} {
			var got []byte
			content, err := c.required.Verifying(wrap(strings.NewReader(c.sent)), int64(len(binary)), c.signature)
			if err == nil {
				got, err = io.ReadAll(content)
			}
			wantError(t, c.name, err, c.want)
			if whole := len(got) >= len(binary); whole != (c.want == "") || whole && !bytes.Equal(got, binary) {
				t.Errorf("%s: %q has arrived", c.name, got)
			}
		}
	}
}

func TestTheMinisignProgramAgrees(t *testing.T) {
	testkit.Slow(t) // make check installs no program
	t.Chdir(t.TempDir())
	run := func(args string) {
		t.Helper()
		if out, err := exec.Command("minisign", strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Fatalf("minisign %s: %v: %s", args, err, out)
		}
	}
	verify := func(keyFile string) error {
		keys, keyErr := upgrade.ReadKeys(keyFile)
		signature, err := upgrade.ReadSignature("holt.minisig")
		testkit.Must(t, errors.Join(keyErr, err))
		return upgrade.Required{"a": keys}.VerifyFile("holt", signature)
	}
	binary := bytes.Repeat([]byte("binary"), 100_000)

	ours := upgradetest.NewSigner(t)
	public, publicErr := ours.Public.MarshalText()
	secret, err := ours.Secret.MarshalText()
	testkit.Must(t, errors.Join(publicErr, err, os.WriteFile("ours.pub", public, 0o600), os.WriteFile("ours.key", secret, 0o600)))
	ours.WriteSigned(t, "holt", binary)
	run("-V -H -p ours.pub -m holt")
	run("-S -s ours.key -m holt")
	wantError(t, "our key, its signature", verify("ours.pub"), "")

	run("-G -W -p its.pub -s its.key")
	run("-S -s its.key -m holt")
	wantError(t, "its key and signature", verify("its.pub"), "")
	comment, err := os.ReadFile("its.pub")
	testkit.Must(t, err)
	id := strings.TrimLeft(strings.Fields(string(comment))[5], "0")
	wantError(t, "another key", verify("ours.pub"), "is signed by the key "+id)
	run("-S -l -s its.key -m holt")
	wantError(t, "its legacy signature", verify("its.pub"), "legacy format")
	_, err = upgrade.ReadKeys("its.key")
	wantError(t, "its secret key", err, "holds a secret key")

	var its upgradetest.Signer
	secret, err = os.ReadFile("its.key")
	testkit.Must(t, errors.Join(err, its.Secret.UnmarshalText(secret)))
	its.WriteSigned(t, "holt", binary)
	run("-V -H -p its.pub -m holt")
}

func TestAMachineWithKeysRunsOnlySignedBinaries(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMachine(t)
	old := upgradetest.NewSigner(t)
	next := upgradetest.NewSigner(t)
	m.start("", "")
	m.want("old", "")
	binary := build(t, "new")
	keyFile := m.dir + "/upgrade.pub"
	byOld := old.Sign(binary)
	byNext := next.Sign(binary)
	send := func(method, signature, want string) {
		t.Helper()
		testkit.Must(t, os.RemoveAll(m.dir+"/described"))
		_, err := m.ask(method, query(binary)+"&timeout=1m&signature="+url.QueryEscape(signature), binary)
		wantError(t, method, err, want)
		if _, err := os.Stat(m.dir + "/described"); (err == nil) != (want == "") {
			t.Errorf("%s, %q: the binary has run: %t", method, want, err == nil)
		}
	}
	testkit.Must(t, os.Symlink("gone", keyFile))
	send(http.MethodPut, byOld, "until root repairs or removes")
	testkit.Must(t, errors.Join(os.Remove(keyFile), os.WriteFile(keyFile, nil, 0o600)))
	send(http.MethodPut, byOld, "holds no public key")

	old.WriteKey(t, keyFile)
	send(http.MethodPut, "", "has no signature")
	send(http.MethodPut, old.Sign([]byte("another binary")), "does not match")
	m.want("old", "")
	send(http.MethodPut, byOld, "")

	next.WriteKey(t, keyFile) // after the staging
	send(http.MethodPost, byOld, "this machine requires the key "+next.Keys().String())
	send(http.MethodPost, next.Sign([]byte("another binary")), "does not match")
	send(http.MethodPost, byNext, "")
	m.want("new", "")
}
