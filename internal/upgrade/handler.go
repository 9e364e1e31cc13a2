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

// stallTimeout is how long an upload may go without progress before it is aborted.
const stallTimeout = 15 * time.Second

// Handler serves Path. The caller must authorize the requests. accept can reject a binary by returning an error, and may be
// nil.
func (p *Process) Handler(accept func(Description) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// If either fails, the switch changes nothing, and the error is sent as the response.
		running, err := p.runningSum()
		keys, keysErr := p.keys()
		err = errors.Join(err, keysErr)
		switch {
		case err != nil, r.Method == http.MethodGet: // there is nothing to change
		case p.cfg.OptOut:
			err = errors.New("the machine is running with --remote-upgrade=false; run install.sh on it instead")
		case p.child:
			err = errors.New("this agent is part of a server, so upgrade the server instead")
		case os.Getpid() == 1: // if PID 1 exits, the watchdog is killed too
			err = errors.New("holt is running as PID 1 of a container; replace the image instead, and set --remote-upgrade=false")
		case !p.changing.TryLock():
			writeError(w, http.StatusTooManyRequests, errors.New("an earlier upload is still in progress; try again"))
			return
		default:
			defer p.changing.Unlock()
			err = p.change(w, r, running, keys, accept)
		}
		if err != nil {
			// writeError and writeJSON ignore a failed write, because the client is gone.
			writeError(w, http.StatusConflict, err)
			return
		}

		s := Status{
			Version:  p.cfg.Version,
			Arch:     runtime.GOARCH,
			Running:  running,
			Ready:    p.cfg.Ready(),
			OptedOut: p.cfg.OptOut,
			Child:    p.child,
			Keys:     keys,
		}
		s.Staged, s.Trial = p.state()
		if !s.Trial {
			// The file only adds detail to the status, so a read error leaves Failure empty.
			failure, _ := os.ReadFile(filepath.Join(p.cfg.DataDir, failureFile)) // usually there is none
			s.Failure = string(failure)
		}
		writeJSON(w, http.StatusOK, s)
	})
}

// change handles the requests that modify something: PUT stages a binary, POST begins its trial, and DELETE discards it.
func (p *Process) change(w http.ResponseWriter, r *http.Request, running string, keys Keys, accept func(Description) error) error {
	query := r.URL.Query()
	sum := query.Get("sha256")
	signature := query.Get("signature")
	required, err := requiredFor(r, keys)
	if err != nil {
		return err
	}

	staged, inTrial := p.state()
	alreadyStarted := sum == running || (inTrial && sum == staged)
	switch {
	case r.Method == http.MethodPost && sum != "" && alreadyStarted:
		return nil // the client missed the first response and is retrying
	case inTrial:
		return errors.New("another upgrade is restarting the process; wait for it to finish")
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
		return errors.New("that binary is not staged; run holt upgrade again")
	}
	timeout, err := time.ParseDuration(query.Get("timeout"))
	if err != nil || timeout < MinTimeout || timeout > MaxTimeout {
		return fmt.Errorf("timeout must be between %s and %s", MinTimeout, MaxTimeout)
	}
	// Keys, settings and state may have changed since the binary was staged.
	if err := required.VerifyFile(p.staging.binary(), signature); err != nil {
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
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

// keys reads the machine's keys. It runs for each request, so that root can replace them without a restart. Only a missing
// file means that the machine has no keys; a dangling symlink is an error.
func (p *Process) keys() (Keys, error) {
	if _, err := os.Lstat(p.keyFile); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	keys, err := ReadKeys(p.keyFile)
	if err != nil {
		return nil, fmt.Errorf("upgrades are rejected until root repairs or removes the key file: %w", err)
	}
	return keys, nil
}
