package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumebackup"
	"github.com/holt-project/holt/internal/holtapi/backupapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/objects/volumeutil"
	"github.com/holt-project/holt/server/transport/admin"
)

// right is a verb on a resource in the request's namespace.
type right struct{ verb, resource string }

var (
	listClaims   = right{"list", volumeutil.Claims}
	updateClaims = right{"update", volumeutil.Claims}
	// A user who can create a pod can read and change the data of any claim in the namespace.
	createPods = right{"create", "pods"}
)

// route is one of the routes of package backupapi.
type route struct {
	method string
	// rights are needed in the request's namespace. A route without any is only for cluster administrators.
	rights []right
	serve  func(*term, http.ResponseWriter, request)
}

var routes = map[string]route{
	backupapi.PathList:    {http.MethodGet, []right{listClaims}, (*term).serveList},
	backupapi.PathBackup:  {http.MethodPost, []right{updateClaims}, (*term).serveBackup},
	backupapi.PathRestore: {http.MethodPost, []right{updateClaims, createPods}, (*term).serveRestore},
	backupapi.PathDump:    {http.MethodGet, []right{listClaims, createPods}, (*term).serveDump},
	backupapi.PathState:   {http.MethodPost, nil, (*term).serveState},
	backupapi.PathForget:  {http.MethodPost, nil, (*term).serveForget},
}

// request is an authorized request.
type request struct {
	ctx                              context.Context
	namespace, claim, backup, volume string
	// isAdmin is set for a cluster administrator.
	isAdmin bool
}

// maySee reports whether the user may see a backup, given that the user has rights in the namespace with the backup's name.
func (r request) maySee(v fsm.View, backup catalog.Backup) bool {
	return r.isAdmin || backup.NamespaceUID == namespaceUID(v, backup.Namespace)
}

// Routes returns the handlers by path.
func (s *Service) Routes() map[string]func(http.ResponseWriter, *http.Request, auth.User) {
	handlers := map[string]func(http.ResponseWriter, *http.Request, auth.User){volumebackup.SessionPrefix: s.serveRepository}
	for path, route := range routes {
		handlers[path] = func(w http.ResponseWriter, r *http.Request, user auth.User) { s.serve(w, r, user, route) }
	}
	return handlers
}

func (s *Service) serve(w http.ResponseWriter, r *http.Request, user auth.User, route route) {
	if r.Method != route.method {
		admin.WriteStatus(w, http.StatusMethodNotAllowed, "only "+route.method+" is allowed on this path")
		return
	}
	authorized, err := s.authorize(r, user, route)
	if err != nil {
		admin.WriteStatus(w, http.StatusForbidden, err.Error())
		return
	}
	t := s.termOrForward(w, r, authorized)
	if t == nil {
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	stop := context.AfterFunc(t.ctx, func() { cancel(fmt.Errorf("%w; run the command again", errLeaderChanged)) })
	defer stop()
	authorized.ctx = ctx
	if t.usable() != nil {
		if err := t.refresh(ctx); err != nil {
			admin.WriteStatus(w, http.StatusConflict, err.Error())
			return
		}
	}
	route.serve(t, w, authorized)
}

func (s *Service) authorize(r *http.Request, user auth.User, route route) (request, error) {
	query := r.URL.Query()
	may := rights.Of(r.Context(), s.Authz, user)
	authorized := request{
		namespace: query.Get(backupapi.ParamNamespace),
		claim:     query.Get(backupapi.ParamClaim),
		backup:    query.Get(backupapi.ParamBackup),
		volume:    query.Get(backupapi.ParamVolume),
		isAdmin:   may("*", fsm.Key{Resource: "*.*"}) && !query.Has(paramTenant),
	}
	if len(route.rights) == 0 && !authorized.isAdmin {
		return request{}, fmt.Errorf("user %q cannot do this, because it requires the cluster-admin role", user.Name)
	}
	for _, needed := range route.rights {
		if may(needed.verb, fsm.Key{Resource: needed.resource, Namespace: authorized.namespace}) {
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
	streamUpdates(w, func(progress progressFunc) ([]backupapi.Claim, error) {
		backup, err := t.backUpNow(r.ctx, r.namespace, r.claim, progress)
		if err != nil {
			return nil, err
		}
		l := t.newListing()
		for _, volume := range backup.Volumes {
			l.add(backup, volume)
		}
		return l.sorted(), nil
	})
}

func (t *term) serveState(w http.ResponseWriter, r request) {
	streamUpdates(w, func(progressFunc) ([]backupapi.Claim, error) { return nil, t.SaveState(r.ctx) })
}

func (t *term) serveRestore(w http.ResponseWriter, r request) {
	streamUpdates(w, func(progress progressFunc) ([]backupapi.Claim, error) {
		entry, err := t.entryFor(r)
		if err != nil {
			return nil, err
		}
		return nil, t.restoreInPlace(r.ctx, r.namespace, r.claim, entry, progress)
	})
}

func (t *term) serveForget(w http.ResponseWriter, r request) {
	streamUpdates(w, func(progressFunc) ([]backupapi.Claim, error) {
		deleted, err := t.forget(r.ctx, r.volume)
		l := t.newListing()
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
	if !found || entry.Backup.Namespace != r.namespace || !r.maySee(t.State.View(), entry.Backup) {
		return catalog.Entry{}, errNoBackup(r.namespace, r.backup)
	}
	return entry, nil
}

// streamUpdates answers with the progress and the outcome of an operation. The operation never waits for the client, which
// could otherwise hold a volume's turn by not reading.
func streamUpdates(w http.ResponseWriter, operation func(progressFunc) ([]backupapi.Claim, error)) {
	w.Header().Set("Content-Type", "application/json")
	send := func(update backupapi.Update) {
		// If the client has left, the request's context cancels the operation.
		_ = json.NewEncoder(w).Encode(update)
		_ = http.NewResponseController(w).Flush()
	}
	send(backupapi.Update{})
	updates := make(chan volumebackup.Progress, 1)
	var sender sync.WaitGroup
	sender.Go(func() {
		for progress := range updates {
			send(backupapi.Update{Progress: progress})
		}
	})
	claims, err := operation(func(progress volumebackup.Progress) {
		select {
		case updates <- progress:
		default:
		}
	})
	close(updates)
	sender.Wait()
	if err != nil {
		send(backupapi.Update{Error: err.Error()})
		return
	}
	send(backupapi.Update{Done: true, Claims: claims})
}
