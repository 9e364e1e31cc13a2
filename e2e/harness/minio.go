package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup/s3"
)

const (
	// MinIOBucket is the bucket that a MinIO has from the start.
	MinIOBucket = "backups"
	minioPort   = 9000
	minioUser   = "holt-test"
	minioSecret = "holt-test-secret"
	// addressLifetime is when the kernel removes the address of a test that was killed.
	addressLifetime = 6 * time.Hour
)

// minioAddresses is the last subnet of the local clusters' pool. A new cluster skips a subnet that the machine has an address in.
var minioAddresses = netip.MustParsePrefix("10.87.255.0/24")

// MinIO is an S3 server on this machine. It has an address of its own on the loopback interface, which the hosts of every
// local cluster reach through their gateway. So it can be started before a cluster, and it outlives that cluster.
type MinIO struct {
	// Address belongs to this MinIO alone, so a test may listen on its other ports.
	Address netip.Addr

	dir    string
	cmd    *exec.Cmd
	exited chan struct{}
}

// StartMinIO runs bin/minio with its files in dir, and waits until it is ready. The caller must call Stop.
func StartMinIO(ctx context.Context, dir string) (*MinIO, error) {
	m := &MinIO{dir: dir, exited: make(chan struct{})}
	if err := m.addAddress(); err != nil {
		return nil, err
	}
	if err := m.start(); err != nil {
		return nil, errors.Join(fmt.Errorf("start MinIO, which make minio installs: %w", err), m.removeAddress())
	}
	if err := m.awaitReady(ctx); err != nil {
		log, _ := os.ReadFile(m.logFile()) // the log only adds detail
		return nil, errors.Join(fmt.Errorf("%w; its log is:\n%s", err, log), m.Stop())
	}
	return m, nil
}

// Stop kills MinIO and removes its address. Its files stay.
func (m *MinIO) Stop() error {
	_ = m.cmd.Process.Kill() // it may have exited already
	<-m.exited
	return m.removeAddress()
}

// Endpoint returns the URL of the S3 API.
func (m *MinIO) Endpoint() string {
	return "http://" + netip.AddrPortFrom(m.Address, minioPort).String()
}

// Location returns the value for --backup-to.
func (m *MinIO) Location() string { return s3.Scheme + MinIOBucket + "/holt" }

// ServerFlags returns a new map for Size.ServerFlags, with which a cluster backs up to this MinIO.
func (m *MinIO) ServerFlags() map[string]string {
	return map[string]string{"backup-to": m.Location(), "s3-endpoint": m.Endpoint(), "s3-credentials-file": m.credentialsFile()}
}

// Bucket returns a client for MinIOBucket.
func (m *MinIO) Bucket() (*s3.Bucket, error) {
	bucket, _, err := s3.Config{Endpoint: m.Endpoint(), CredentialsFile: m.credentialsFile()}.Open(m.Location())
	return bucket, err
}

// Env returns the variables with which holt and restic reach this MinIO. It names the region, so that no client looks it up.
func (m *MinIO) Env() []string {
	return []string{"AWS_ENDPOINT_URL=" + m.Endpoint(), "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=" + minioUser, "AWS_SECRET_ACCESS_KEY=" + minioSecret}
}

func (m *MinIO) credentialsFile() string { return filepath.Join(m.dir, "credentials") }
func (m *MinIO) logFile() string         { return filepath.Join(m.dir, "minio.log") }

func (m *MinIO) start() error {
	root, err := testkit.Repository()
	if err != nil {
		return err
	}
	// MinIO takes each directory of its drive for a bucket.
	drive := filepath.Join(m.dir, "drive")
	if err := os.MkdirAll(filepath.Join(drive, MinIOBucket), 0o700); err != nil {
		return err
	}
	credentials := fmt.Appendf(nil, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", minioUser, minioSecret)
	if err := os.WriteFile(m.credentialsFile(), credentials, 0o600); err != nil {
		return err
	}
	log, err := os.Create(m.logFile())
	if err != nil {
		return err
	}
	defer log.Close()
	address := netip.AddrPortFrom(m.Address, minioPort)
	m.cmd = exec.Command(filepath.Join(root, "bin", "minio"), "server", "--quiet", "--address", address.String(), drive)
	m.cmd.Env = []string{"HOME=" + m.dir, "MINIO_ROOT_USER=" + minioUser, "MINIO_ROOT_PASSWORD=" + minioSecret,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	m.cmd.Stdout = log
	m.cmd.Stderr = log
	m.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		defer close(m.exited)
		// Pdeathsig fires when the parent thread exits, so MinIO gets a thread that no other goroutine can end.
		_ = thread.Run(func() error { // Stop kills MinIO, and its clients notice an earlier exit
			err := m.cmd.Start()
			started <- err
			if err != nil {
				return err
			}
			return m.cmd.Wait()
		})
	}()
	return <-started
}

func (m *MinIO) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return Await(ctx, "MinIO is ready", func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.Endpoint()+"/minio/health/cluster", nil)
		if err != nil {
			return err
		}
		response, err := web.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}

// addAddress takes the first address that no other test has.
func (m *MinIO) addAddress() error {
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	for m.Address = minioAddresses.Addr().Next(); minioAddresses.Contains(m.Address); m.Address = m.Address.Next() {
		if err := netlink.AddrAdd(loopback, m.linkAddress()); !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return fmt.Errorf("all addresses of %s are taken; remove the unused ones from the interface lo", minioAddresses)
}

func (m *MinIO) removeAddress() error {
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.AddrDel(loopback, m.linkAddress())
}

// linkAddress has the scope host, so that the machine never picks it as the source of other traffic.
func (m *MinIO) linkAddress() *netlink.Addr {
	seconds := int(addressLifetime.Seconds())
	return &netlink.Addr{IPNet: netlink.NewIPNet(m.Address.AsSlice()), Scope: unix.RT_SCOPE_HOST, ValidLft: seconds, PreferedLft: seconds}
}
