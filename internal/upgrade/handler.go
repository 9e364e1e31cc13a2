//go:build linux

package upgrade

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// stallTimeout ends an upload that makes no progress.
const stallTimeout = 15 * time.Second

// Handler serves Path to requests that its caller has authorized. accept may refuse a binary, and may be nil.
func (p *Process) Handler(accept func(Description) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		running, err := p.runningSum()
		keys, keysErr := p.keys()
		err = errors.Join(err, keysErr)
		switch {
		case err != nil, r.Method == http.MethodGet:
		case p.cfg.OptOut:
			err = errors.New("the machine has --remote-upgrade=false: run install.sh on it")
		case p.child:
			err = errors.New("the agent is upgraded with its server")
		case os.Getpid() == 1: // its end would end the watchdog
			err = errors.New("holt is the first process of a container: replace the image, and set --remote-upgrade=false")
		case !p.changing.TryLock():
			writeError(w, http.StatusTooManyRequests, errors.New("an earlier upload is still under way: try again"))
			return
		default:
			defer p.changing.Unlock()
			err = p.change(w, r, running, keys, accept)
		}
		if err != nil {
			writeError(w, http.StatusConflict, err)
			return
		}
		s := Status{Version: p.cfg.Version, Arch: runtime.GOARCH, Running: running, Ready: p.cfg.Ready(), OptedOut: p.cfg.OptOut,
			Child: p.child, Keys: keys}
		s.Staged, s.Trial = p.state()
		if !s.Trial {
			failure, _ := os.ReadFile(filepath.Join(p.cfg.DataDir, failureFile)) // usually there is none
			s.Failure = string(failure)
		}
		writeJSON(w, http.StatusOK, s)
	})
}

func (p *Process) change(w http.ResponseWriter, r *http.Request, running string, keys Keys, accept func(Description) error) error {
	query := r.URL.Query()
	sum := query.Get("sha256")
	signature := query.Get("signature")
	required, err := requiredFor(r, keys)
	if err != nil {
		return err
	}
	switch staged, inTrial := p.state(); {
	case r.Method == http.MethodPost && sum != "" && (sum == running || inTrial && sum == staged):
		return nil // the client has missed the first response
	case inTrial:
		return errors.New("another upgrade is restarting the process: wait for its end")
	case r.Method == http.MethodDelete:
		return p.discard()
	case r.Method == http.MethodPut:
		size, err := Size(query)
		if err != nil {
			return err
		}
		content, err := required.Verifying(upload{r.Body, http.NewResponseController(w)}, size, signature)
		if err != nil {
			return err
		}
		return p.stage(r.Context(), content, sum, size, accept)
	case r.Method != http.MethodPost:
		return errors.New("the method must be GET, PUT, POST or DELETE")
	case sum == "" || sum != staged:
		return errors.New("that binary is not staged: run holt upgrade again")
	}
	timeout, err := time.ParseDuration(query.Get("timeout"))
	if err != nil || timeout < MinTimeout || timeout > MaxTimeout {
		return fmt.Errorf("timeout must be between %s and %s", MinTimeout, MaxTimeout)
	}
	// Keys, settings and state may have changed since the staging.
	if err := required.VerifyFile(p.folder.binary(), signature); err != nil {
		return err
	}
	if err := p.check(r.Context(), accept); err != nil {
		return err
	}
	return p.beginTrial(sum, timeout)
}

// requiredFor adds the machine's own keys to the keys of the servers.
func requiredFor(r *http.Request, own Keys) (Required, error) {
	var servers Required
	if err := json.Unmarshal([]byte(cmp.Or(r.Header.Get(RequiredHeader), "{}")), &servers); err != nil {
		return nil, fmt.Errorf("%s: %w", RequiredHeader, err)
	}
	required := Required{}
	maps.Copy(required, servers)
	required.Add("this machine", own)
	return required, nil
}

type upload struct {
	body    io.Reader
	control *http.ResponseController
}

func (u upload) Read(b []byte) (int, error) {
	_ = u.control.SetReadDeadline(time.Now().Add(stallTimeout)) // the servers of both roles support it
	return u.body.Read(b)
}

func writeError(w http.ResponseWriter, code int, err error) {
	writeJSON(w, code, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusFailure,
		Message: err.Error(), Code: int32(code)})
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // a client that went away needs no answer
}

// keys reads the machine's keys for each request, so root replaces them without a restart. Only a missing file means that
// the machine has no keys. A link to a missing file is an error.
func (p *Process) keys() (Keys, error) {
	if _, err := os.Lstat(p.keyFile); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	keys, err := ReadKeys(p.keyFile)
	if err != nil {
		return nil, fmt.Errorf("no binary is accepted until root repairs or removes the file of keys: %w", err)
	}
	return keys, nil
}
