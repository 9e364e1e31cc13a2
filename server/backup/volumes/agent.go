package volumes

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
)

// maxUpdate bounds one message of an agent, in bytes.
const maxUpdate = 1 << 20

// job is one backup or restore on a node.
type job struct {
	term     *term
	ctx      context.Context
	cancel   context.CancelCauseFunc
	node     *corev1.Node
	sessions []*nodeSession
	// namespace is charged for what the job uploads.
	namespace string
	// captured is when the agent reported the instant of a backup, or else when the job began.
	captured time.Time
}

// nodeSession gives one node access to one repository until its job ends.
type nodeSession struct {
	*repository.Session
	id, repository string
	job            *job
	forAgent       volumebackup.Repository
}

// newJob prepares a job on the target's node. The caller must close it.
func (t *term) newJob(ctx context.Context, on target) (*job, error) {
	node := volumeutil.Node(t.State.View(), on.node)
	switch {
	case node == nil:
		return nil, errNoNode(on.claim)
	case !podrules.NodeReady(node):
		return nil, errNotReady(node.Name)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	return &job{term: t, ctx: ctx, cancel: cancel, node: node, namespace: on.claim.Namespace, captured: time.Now()}, nil
}

// open lets the job's node use a repository.
func (j *job) open(name string, credentials restic.Credentials, access repository.Access) *nodeSession {
	s := &nodeSession{Session: j.term.store.Repository(name).NewSession(access), id: rand.Text(), repository: name, job: j}
	s.Reserve = func(ctx context.Context, size int64) (func(), error) {
		return j.term.reserveRoom(ctx, j.namespace, size)
	}
	s.forAgent = volumebackup.Repository{URL: j.term.URL + volumebackup.SessionPrefix + s.id, Password: credentials.Password, Key: credentials.Key}
	j.sessions = append(j.sessions, s)
	j.term.sessions.Store(s.id, s)
	return s
}

// close ends the node's access, and cancels its requests.
func (j *job) close() {
	j.cancel(nil)
	for _, s := range j.sessions {
		j.term.sessions.Delete(s.id)
	}
}

// run sends the job to the agent and waits for its result. If the location has failed, that is reported as the cause.
func (j *job) run(path string, request any, progress progressFunc) (result volumebackup.Result, err error) {
	stop := j.watchNode()
	result, err = j.follow(path, request, progress)
	stop()
	if err == nil {
		return result, nil
	}
	defer func() { j.noteLeftovers(err) }()
	if j.ctx.Err() != nil {
		return result, context.Cause(j.ctx)
	}
	for _, s := range j.sessions {
		if failure := s.Failure(); failure != nil {
			return result, failure
		}
	}
	if causeOf(err) == volumebackup.CauseRestic {
		for _, s := range j.sessions {
			j.term.suspect(s.repository)
		}
	}
	return result, err
}

// watchNode cancels the job if it stalls or its node stops being Ready before stop is called. An agent that hangs keeps its
// connection open, so its job would otherwise hold the turns of its volumes forever.
func (j *job) watchNode() (stop func()) {
	ctx, cancel := context.WithCancel(j.ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, tick) {
			if node := volumeutil.Node(j.term.State.View(), j.node.Name); node == nil || !podrules.NodeReady(node) {
				j.cancel(errNotReady(j.node.Name))
			}
			if err := j.checkProgress(stallTimeout); err != nil {
				j.cancel(err)
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

func errNoNode(claim *corev1.PersistentVolumeClaim) error {
	return fmt.Errorf("no node has an up-to-date copy of the volume; see holt why pvc/%s -n %s", claim.Name, claim.Namespace)
}

// errNotReady uses the past tense, because users see the message until the next attempt.
func errNotReady(node string) error {
	return fmt.Errorf("the volume's node %s was not Ready; see holt why node/%[1]s", node)
}

func (j *job) follow(path string, request any, progress progressFunc) (volumebackup.Result, error) {
	response, err := j.send(path, request)
	if err != nil {
		return volumebackup.Result{}, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxUpdate)
	for lines.Scan() {
		var update volumebackup.Update
		if err := json.Unmarshal(lines.Bytes(), &update); err != nil {
			break // the last line of a broken connection may be incomplete
		}
		switch {
		case update.Failure != nil:
			return volumebackup.Result{}, update.Failure
		case update.Result != nil:
			return *update.Result, nil
		case update.Captured:
			j.captured = time.Now()
		default:
			progress(update.Progress)
		}
	}
	return volumebackup.Result{}, fmt.Errorf("the connection to node %s broke, so its agent may have stopped; see holt why node/%[1]s", j.node.Name)
}

func (j *job) send(path string, request any) (*http.Response, error) {
	base, transport, err := j.term.Agents.Agent(j.node)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(j.ctx, http.MethodPost, base.JoinPath(path).String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return nil, fmt.Errorf("node %s does not answer (%w); see holt why node/%[1]s", j.node.Name, err)
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	err = fmt.Errorf("node %s has answered with %s; see the log of its agent", j.node.Name, response.Status)
	return nil, errors.Join(err, response.Body.Close())
}

// serveRepository serves volumebackup.SessionPrefix to the restic of a node.
func (s *Service) serveRepository(w http.ResponseWriter, r *http.Request, user auth.User) {
	id, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, volumebackup.SessionPrefix), "/")
	session := s.sessionOf(id, user)
	if session == nil {
		// 404 would tell restic that a file is missing.
		admin.WriteStatus(w, http.StatusGone, "this node is not running a backup or a restore with this ID")
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(session.job.ctx, cancel)
	defer stop()
	http.StripPrefix(volumebackup.SessionPrefix+id, session).ServeHTTP(w, r.WithContext(ctx))
}

// sessionOf returns nil unless the session exists and belongs to the user.
func (s *Service) sessionOf(id string, user auth.User) *nodeSession {
	t := s.term.Load()
	node, isNode := user.NodeName()
	if t == nil || !isNode {
		return nil
	}
	value, exists := t.sessions.Load(id)
	if !exists || value.(*nodeSession).job.node.Name != node {
		return nil
	}
	return value.(*nodeSession)
}
