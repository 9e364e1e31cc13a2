package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/restic"
)

// runRestic runs restic against a repository on the leader. It passes the requests on, because restic must not get the node's key.
func (s *Service) runRestic(ctx context.Context, repository volumebackup.Repository, command restic.Command) (restic.Summary, error) {
	leader, err := url.Parse(repository.URL)
	if err != nil || leader.Scheme != "https" {
		return restic.Summary{}, fmt.Errorf("%q is not the URL of a repository", repository.URL)
	}
	if s.ServerHost != nil {
		leader.Host = net.JoinHostPort(s.ServerHost(leader.Hostname()), leader.Port())
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	command.Credentials = restic.Credentials{Password: repository.Password, Key: repository.Key}
	command.Repository = &httputil.ReverseProxy{
		Transport: s.Servers,
		ErrorLog:  slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(leader) },
		ModifyResponse: func(r *http.Response) error {
			if r.StatusCode == http.StatusGone || r.StatusCode == http.StatusUnauthorized {
				return errors.New("it has answered with " + r.Status)
			}
			return nil
		},
		// restic would keep trying for 15 minutes. The leader starts the job again sooner, and says why it has failed.
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				cancel(fmt.Errorf("node %s cannot reach the leader at %s: %w", s.Node, leader.Host, err))
			}
			w.WriteHeader(http.StatusBadGateway)
		},
	}
	summary, err := s.Restic.Run(ctx, command)
	exit, failed := errors.AsType[*restic.ExitError](err)
	switch {
	case !failed:
		return summary, err
	case exit.Code == restic.ExitLocked:
		return summary, fmt.Errorf("%w; somebody is running restic on the repository by hand", err)
	case exit.Code == restic.ExitIncomplete, exit.Code < 0:
		return summary, fmt.Errorf("node %s: %w", s.Node, err)
	}
	return summary, failf(volumebackup.CauseRestic, "node %s: %v", s.Node, err)
}

// backupCommand returns the command that backs up the given arguments as a source's snapshot. The tags are for people who
// open the repository without Holt.
func (s *Service) backupCommand(source volumebackup.Source, args ...string) restic.Command {
	common := []string{"backup", "--no-scan", "--host=" + s.Node, "--tag=namespace=" + source.Volume.Namespace, "--tag=claim=" + source.Volume.Claim}
	if source.Parent != "" {
		common = append(common, "--parent="+source.Parent)
	} else {
		common = append(common, "--force") // or restic would choose a parent that the catalog does not list
	}
	return restic.Command{Args: append(common, args...), CacheDir: s.shadows.cacheDir(source.Volume.Name)}
}

func (s *Service) restore(ctx context.Context, job volumebackup.RestoreJob, out *reporter) error {
	return s.Volumes.Restore(ctx, job, snapshot{s, job, out})
}

// snapshot implements transfer.Snapshot.
type snapshot struct {
	service *Service
	job     volumebackup.RestoreJob
	out     *reporter
}

// Extract keeps the parts of files that an earlier attempt has written, if their content is right.
func (s snapshot) Extract(ctx context.Context, dir string) error {
	if err := s.writeSparseFiles(ctx, dir); err != nil {
		return err
	}
	args := []string{"restore", s.job.Snapshot, "--no-lock", "--target=" + dir, "--sparse", "--delete", "--overwrite=always", "--verify"}
	// restic removes the extended attributes that a backup does not have. XFS lists each ACL under a second name, whose removal
	// would drop the ACL, and SELinux does not let a label be removed.
	args = append(args, "--exclude-xattr=trusted.SGI_ACL_*", "--exclude-xattr=security.selinux")
	_, err := s.service.runRestic(ctx, s.job.Repository, restic.Command{Args: args, Progress: s.out.step("restoring", s.job.Bytes)})
	return err
}

func (s snapshot) WriteImage(ctx context.Context, to io.Writer) error {
	args := []string{"dump", s.job.Snapshot, "/" + volumebackup.DataName, "--no-lock"}
	counted := &countingWriter{to: to, report: s.out.step("restoring", 0)}
	_, err := s.service.runRestic(ctx, s.job.Repository, restic.Command{Args: args, Stdout: counted})
	if counted.err != nil {
		return counted.err
	}
	return err
}

// countingWriter reports the bytes that have passed it, and keeps the error of its destination.
type countingWriter struct {
	to      io.Writer
	report  func(total int64)
	written int64
	err     error
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.written += int64(n)
	c.err = err
	c.report(c.written)
	return n, err
}
