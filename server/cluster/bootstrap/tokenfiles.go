package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const (
	// tokenLifetime is how long the token in a file is valid. It is replaced when less than minTimeLeft remains, so
	// a copy of the file works for about that long.
	tokenLifetime = 24 * time.Hour
	minTimeLeft   = 12 * time.Hour

	// The files are checked after a change to any Secret, but at most every minCheckInterval. Without a change, and after a
	// failure, the next check comes after maxCheckInterval.
	minCheckInterval = time.Second
	maxCheckInterval = time.Minute
	refreshTimeout   = 10 * time.Second

	// fileTokenLabel marks the Secrets of the tokens that a server has created for its files.
	fileTokenLabel = "holt.dev/token-file"
)

var secretsResource = corev1.SchemeGroupVersion.WithResource("secrets")

// API is the part of a client.Client that TokenFiles needs.
type API interface {
	Create(ctx context.Context, r schema.GroupVersionResource, obj client.Object) error
	Delete(ctx context.Context, r schema.GroupVersionResource, namespace, name string, opts metav1.DeleteOptions) error
}

// TokenFiles keeps a usable join token in each of a server's token files. It replaces a token that will expire soon, or that
// a revocation or a rotation has deleted. A replaced token stays valid until it expires, because someone may just have copied
// it. A token that never expires is left alone.
//
// Refresh and Run must not run at the same time.
type TokenFiles struct {
	// Paths has the file for each role.
	Paths map[string]string
	// CreateMissing is false on a server that only maintains the files that it already has.
	CreateMissing bool
	Store         *fsm.Store
	Linearize     func(context.Context) error
	// API writes the Secrets, because the server may not be the leader.
	API API
	Log *slog.Logger
}

// WriteFirst writes the tokens of a new cluster, which the Bootstrapper has stored.
func (f *TokenFiles) WriteFirst(secrets *Secrets) error {
	for _, token := range secrets.Tokens {
		if err := f.write(token); err != nil {
			return err
		}
	}
	return nil
}

// Run refreshes the files until ctx is canceled.
func (f *TokenFiles) Run(ctx context.Context) {
	for sleep.For(ctx, minCheckInterval) {
		revision := f.Store.View().Revision()
		if !f.Refresh(ctx) {
			sleep.For(ctx, maxCheckInterval)
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, maxCheckInterval)
		_ = f.Store.WaitChange(bounded, revision, secretsResource.Resource) // an error means that nothing has changed
		cancel()
	}
}

// Refresh replaces the tokens that need it, and reports whether that has succeeded. It logs a failure.
func (f *TokenFiles) Refresh(ctx context.Context) bool {
	bounded, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	err := f.refreshAt(bounded, time.Now())
	if err != nil && ctx.Err() == nil {
		f.Log.Warn("cannot renew the join tokens in the data directory; will retry", "error", err)
	}
	return err == nil
}

func (f *TokenFiles) refreshAt(ctx context.Context, now time.Time) error {
	for role, path := range f.Paths {
		content, err := os.ReadFile(path)
		isMissing := errors.Is(err, fs.ErrNotExist)
		if err != nil && !isMissing {
			return err
		}
		if isMissing && !f.CreateMissing || isFresh(f.Store.View(), content, role, now) {
			continue
		}
		// The store of a follower may not have the token that this server has just created.
		if err := f.Linearize(ctx); err != nil {
			return err
		}
		if isFresh(f.Store.View(), content, role, now) {
			continue
		}
		if err := f.replace(ctx, role, now); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// isFresh reports whether the content of a file is a token for the role that the cluster will accept for minTimeLeft.
func isFresh(view fsm.View, content []byte, role string, now time.Time) bool {
	token, err := pki.ParseToken(string(content))
	if err != nil || token.Role != role {
		return false
	}
	stored, ok := view.Get(fsm.Key{Resource: secretsResource.Resource, Namespace: jointoken.Namespace, Name: jointoken.NamePrefix + token.ID})
	if !ok {
		return false
	}
	secret := stored.Value.(*corev1.Secret)
	return jointoken.Matches(secret, token) && !jointoken.Expired(secret, now.Add(minTimeLeft))
}

// replace stores a new token before it writes the file, so that the file never has a token that does not work yet.
func (f *TokenFiles) replace(ctx context.Context, role string, now time.Time) error {
	cluster, err := clusterkeys.Load(f.Store.View())
	if err != nil {
		return err
	}
	fingerprint, err := pki.Fingerprint(cluster.Authority.CertPEM)
	if err != nil {
		return err
	}
	token, err := pki.NewToken(role, fingerprint)
	if err != nil {
		return err
	}
	secret := fileTokenSecret(token, now)
	if err := f.API.Create(ctx, secretsResource, secret); err != nil {
		return err
	}
	if err := f.write(token); err != nil {
		// Otherwise, each retry on a full disk would leave a Secret behind.
		return errors.Join(err, f.delete(ctx, secret))
	}
	return f.deleteExpired(ctx, now)
}

func (f *TokenFiles) write(token pki.Token) error {
	return datadir.WriteFile(f.Paths[token.Role], []byte(token.String()+"\n"))
}

// deleteExpired deletes the expired tokens from the files of all servers, including servers that are gone.
func (f *TokenFiles) deleteExpired(ctx context.Context, now time.Time) error {
	for stored := range f.Store.View().List(secretsResource.Resource, jointoken.Namespace) {
		secret := stored.Value.(*corev1.Secret)
		isFromFile := jointoken.IsToken(secret) && metav1.HasLabel(secret.ObjectMeta, fileTokenLabel)
		if !isFromFile || !jointoken.Expired(secret, now) {
			continue
		}
		if err := f.delete(ctx, secret); err != nil {
			return err
		}
	}
	return nil
}

func (f *TokenFiles) delete(ctx context.Context, secret *corev1.Secret) error {
	err := f.API.Delete(ctx, secretsResource, secret.Namespace, secret.Name, metav1.DeleteOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// fileTokenSecret returns the Secret for a token that is written to a file at the given time.
func fileTokenSecret(token pki.Token, now time.Time) *corev1.Secret {
	secret := jointoken.Secret(token, now.Add(tokenLifetime))
	secret.Labels = map[string]string{fileTokenLabel: "true"}
	return secret
}
