package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/forward"
)

// right is a verb on a resource in the request's namespace.
type right struct{ verb, resource string }

var (
	listClaims   = right{"list", volumeutil.Claims}
	updateClaims = right{"update", volumeutil.Claims}
	// A user who can create a pod can read and change the data of any claim in the namespace.
	createPods = right{"create", "pods"}
)

// readDumps are the rights to read a dump. They also cover the error output of a backup command, which may hold the same data.
var readDumps = []right{listClaims, createPods}

// paramTenant is how a server of v0.4.0 says that it forwards the request of a user who is not a cluster administrator. Such a
// request arrives with the rights of the server. The parameter only takes rights away, so a user gains nothing by sending it.
const paramTenant = "tenant"

// route is one of the routes of package holtapi.
type route struct {
	// rights are needed in the request's namespace. A route without any is only for cluster administrators.
	rights []right
	serve  func(*term, http.ResponseWriter, request)
}

var routes = map[string]route{
	holtapi.PathVolumeBackups:     {[]right{listClaims}, (*term).serveList},
	holtapi.PathVolumeBackup:      {[]right{updateClaims}, (*term).serveBackup},
	holtapi.PathVolumeRestore:     {[]right{updateClaims, createPods}, (*term).serveRestore},
	holtapi.PathVolumeDump:        {readDumps, (*term).serveDump},
	holtapi.PathVolumeBackupState: {nil, (*term).serveState},
	holtapi.PathVolumeForget:      {nil, (*term).serveForget},

	holtapi.PathRecoveryPoints:       {[]right{listClaims}, (*term).servePoints},
	holtapi.PathTakeRecoveryPoint:    {[]right{updateClaims}, (*term).serveTakePoint},
	holtapi.PathRecoveryPointObjects: {[]right{listClaims}, (*term).serveObjects},
	holtapi.PathContinueNamespace:    {nil, (*term).serveContinue},
	holtapi.PathUndoRecoveryPoints:   {[]right{updateClaims, createPods}, (*term).serveUndoPoints},
	holtapi.PathForgetRecoveryPoints: {nil, (*term).serveForgetPoints},
}

// request is an authorized request.
type request struct {
	ctx                              context.Context
	namespace, claim, backup, volume string
	query                            url.Values
	may                              rights.May
	// isAdmin is set for a cluster administrator.
	isAdmin bool
	// mayReadDumps is set if the user has the rights readDumps.
	mayReadDumps bool
}

// explain returns as much of an error as the user may see.
func (r request) explain(err error) string {
	f := failureOf(err)
	switch {
	case f.locationProblem != "" && !r.isAdmin:
		return f.message
	case f.output != "" && r.mayReadDumps:
		return f.message + "; the output was: " + f.output
	case f.output != "":
		return f.messageWithAdvice(r.namespace)
	}
	return err.Error()
}

// maySee reports whether the user may see a backup, given that the user has rights in the namespace with the backup's name.
func (r request) maySee(v fsm.View, contents *catalog.Contents, backup catalog.Backup) bool {
	return r.isAdmin || contents.Owns(namespaceUID(v, backup.Namespace), backup.NamespaceUID)
}

// Routes returns the handlers by path.
func (s *Service) Routes() map[string]forward.Handler {
	handlers := map[string]forward.Handler{volumebackup.SessionPrefix: {Serve: s.serveRepository}}
	for path, route := range routes {
		serve := func(w http.ResponseWriter, r *http.Request, user auth.User) { s.serve(w, r, user, route) }
		handlers[path] = forward.Handler{Serve: serve}
	}
	return handlers
}

// serve runs on the leader.
func (s *Service) serve(w http.ResponseWriter, r *http.Request, user auth.User, route route) {
	authorized, err := s.authorize(r, user, route)
	if err != nil {
		admin.WriteStatus(w, http.StatusForbidden, err.Error())
		return
	}
	t := s.term.Load()
	if t == nil && s.Address == "" {
		code := http.StatusConflict
		if _, configured := settingsIn(s.State.View()); !configured && strings.HasPrefix(r.URL.Path, holtapi.NamespacesPrefix) {
			code = http.StatusPreconditionFailed
		}
		admin.WriteStatus(w, code, s.errOff().Error())
		return
	}
	if t == nil || t.ctx.Err() != nil { // the term has not begun yet, or is over
		admin.WriteStatus(w, http.StatusMisdirectedRequest, errLeaderChanged.Error())
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	stop := context.AfterFunc(t.ctx, func() { cancel(fmt.Errorf("%w; run the command again", errLeaderChanged)) })
	defer stop()
	authorized.ctx = ctx
	if t.usable() != nil {
		if err := t.refresh(ctx); err != nil {
			admin.WriteStatus(w, http.StatusConflict, authorized.explain(err))
			return
		}
	}
	route.serve(t, w, authorized)
}

func (s *Service) authorize(r *http.Request, user auth.User, route route) (request, error) {
	query := r.URL.Query()
	may := rights.Of(r.Context(), s.Authz, user)
	authorized := request{
		namespace: query.Get(holtapi.ParamNamespace),
		claim:     query.Get(holtapi.ParamClaim),
		backup:    query.Get(holtapi.ParamBackup),
		volume:    query.Get(holtapi.ParamVolume),
		query:     query,
		may:       may,
		isAdmin:   may("*", fsm.Key{Resource: "*.*"}) && !query.Has(paramTenant),
	}
	lacks := func(needed right) bool {
		return !may(needed.verb, fsm.Key{Resource: needed.resource, Namespace: authorized.namespace})
	}
	authorized.mayReadDumps = !query.Has(paramTenant) && !slices.ContainsFunc(readDumps, lacks)
	if len(route.rights) == 0 && !authorized.isAdmin {
		return request{}, fmt.Errorf("user %q cannot do this, because it requires the cluster-admin role", user.Name)
	}
	for _, needed := range route.rights {
		if !lacks(needed) {
			continue
		}
		where := fmt.Sprintf("the namespace %q", authorized.namespace)
		if authorized.namespace == "" {
			where = "all namespaces"
		}
		return request{}, fmt.Errorf("user %q cannot do this, because it requires permission to %s %s in %s", user.Name, needed.verb, needed.resource, where)
	}
	return authorized, nil
}

func (t *term) serveList(w http.ResponseWriter, r request) {
	admin.WriteJSON(w, http.StatusOK, t.list(r))
}

func (t *term) serveBackup(w http.ResponseWriter, r request) {
	streamUpdates(w, r, func(progress progressFunc) ([]holtapi.BackedUpClaim, error) {
		backup, err := t.backUpNow(r.ctx, r.namespace, r.claim, progress)
		if err != nil {
			return nil, err
		}
		l := t.newListing(r)
		for _, volume := range backup.Volumes {
			l.add(backup, volume)
		}
		return l.sorted(), nil
	})
}

func (t *term) serveState(w http.ResponseWriter, r request) {
	streamUpdates(w, r, func(progressFunc) ([]holtapi.BackedUpClaim, error) { return nil, t.SaveState(r.ctx) })
}

func (t *term) serveRestore(w http.ResponseWriter, r request) {
	streamUpdates(w, r, func(progress progressFunc) ([]holtapi.BackedUpClaim, error) {
		entry, err := t.entryFor(r)
		if err != nil {
			return nil, err
		}
		return nil, t.restoreInPlace(r.ctx, r.namespace, r.claim, entry, progress)
	})
}

func (t *term) serveForget(w http.ResponseWriter, r request) {
	streamUpdates(w, r, func(progressFunc) ([]holtapi.BackedUpClaim, error) {
		deleted, err := t.forget(r.ctx, r.volume)
		l := t.newListing(r)
		for _, entry := range deleted {
			l.add(entry.Backup, entry.Volume)
		}
		return l.sorted(), err
	})
}

func (t *term) serveDump(w http.ResponseWriter, r request) {
	entry, err := t.entryFor(r)
	if err == nil && !entry.Volume.Dump {
		err = errors.New("the backup holds the files of a volume, and not the output of a command; use holt volume restore")
	}
	if err != nil {
		admin.WriteStatus(w, http.StatusConflict, err.Error())
		return
	}
	out, err := transfer.NewSender(w, transfer.Info{Bytes: entry.Volume.Bytes})
	if err == nil {
		err = t.dump(r.ctx, entry, out)
	}
	if err != nil {
		err = errors.New(r.explain(err))
	}
	_ = out.End(err) // if this fails, the command notices the broken stream
}

// dump takes no turn for the volume, because a slow reader would hold up its backups. A prune can make it fail.
func (t *term) dump(ctx context.Context, entry catalog.Entry, out transfer.Sender) error {
	release, err := t.turns.take(ctx, "dump/"+entry.Backup.Namespace) // one tenant cannot run any number of restics
	if err != nil {
		return err
	}
	defer release()
	credentials, err := t.store.Credentials(ctx, entry.Volume.Repository, t.Keys())
	if err != nil {
		return err
	}
	return t.store.Repository(entry.Volume.Repository).Dump(ctx, credentials, entry.Volume.Snapshot, volumebackup.DumpName, out)
}

// entryFor returns the backup that a request names, provided that it belongs to the request's namespace.
func (t *term) entryFor(r request) (catalog.Entry, error) {
	entry, found := t.store.Catalog.Contents().Find(r.backup, r.volume)
	if !found || entry.Backup.Namespace != r.namespace || !r.maySee(t.State.View(), t.store.Catalog.Contents(), entry.Backup) {
		return catalog.Entry{}, errNoBackup(r.namespace, r.backup)
	}
	return entry, nil
}

// streamUpdates is streamOutcome for an operation whose result is a list of claims.
func streamUpdates(w http.ResponseWriter, r request, operation func(progressFunc) ([]holtapi.BackedUpClaim, error)) {
	streamOutcome(w, r, func(progress progressFunc) (holtapi.BackupUpdate, error) {
		claims, err := operation(progress)
		return holtapi.BackupUpdate{Claims: claims}, err
	})
}

// streamOutcome answers with the progress and the outcome of an operation. The operation never waits for the client, which
// could otherwise hold a volume's turn by not reading.
func streamOutcome(w http.ResponseWriter, r request, operation func(progressFunc) (holtapi.BackupUpdate, error)) {
	w.Header().Set("Content-Type", "application/json")
	send := func(update holtapi.BackupUpdate) {
		// If the client has left, the request's context cancels the operation.
		_ = json.NewEncoder(w).Encode(update)
		_ = http.NewResponseController(w).Flush()
	}
	send(holtapi.BackupUpdate{})
	updates := make(chan volumebackup.Progress, 1)
	var sender sync.WaitGroup
	sender.Go(func() {
		for progress := range updates {
			send(holtapi.BackupUpdate{Progress: progress})
		}
	})
	outcome, err := operation(func(progress volumebackup.Progress) {
		select {
		case updates <- progress:
		default:
		}
	})
	close(updates)
	sender.Wait()
	if err != nil {
		outcome.Error = r.explain(err)
	}
	outcome.Done = err == nil
	send(outcome)
}
