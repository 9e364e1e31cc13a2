package registrar

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"github.com/holt-project/holt/e2e/programs/csi/socket"
)

// Run reads the command line, and registers the driver until ctx ends.
func Run(ctx context.Context) error {
	address := flag.String("csi-address", "/run/csi/socket", "the driver's socket in this container")
	endpoint := flag.String("kubelet-registration-path", "", "the driver's socket on the node")
	registry := flag.String("plugin-registration-path", "/registration", "the node's plugins_registry in this container")
	healthAddress := flag.String("http-endpoint", "", "the address of /healthz")
	timeout := flag.Duration("timeout", time.Second, "how long a health check may take")
	flag.Parse()
	if *endpoint == "" {
		return errors.New("--kubelet-registration-path is required")
	}
	conn, err := socket.Dial(*address)
	if err != nil {
		return err
	}
	defer conn.Close()
	name, err := socket.AwaitDriver(ctx, conn)
	if err != nil {
		return err
	}
	path := filepath.Join(*registry, name+"-reg.sock")
	if *healthAddress != "" {
		http.HandleFunc("/healthz", func(w http.ResponseWriter, r *http.Request) {
			if err := check(r.Context(), path, *timeout); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
		go func() { log.Fatal(http.ListenAndServe(*healthAddress, nil)) }()
	}
	server := grpc.NewServer()
	registration.RegisterRegistrationServer(server, plugin{name: name, endpoint: *endpoint})
	return socket.Serve(ctx, server, path)
}

func check(ctx context.Context, path string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := socket.Dial(path)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := registration.NewRegistrationClient(conn).GetInfo(ctx, &registration.InfoRequest{}); err != nil {
		return fmt.Errorf("calling %s: %w", path, err)
	}
	return nil
}

type plugin struct {
	registration.UnimplementedRegistrationServer
	name, endpoint string
}

func (p plugin) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: p.name, Endpoint: p.endpoint, SupportedVersions: []string{"1.0.0"}}, nil
}

func (p plugin) NotifyRegistrationStatus(_ context.Context, s *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	if !s.GetPluginRegistered() {
		log.Fatalf("the node refused %s: %s", p.name, s.GetError()) // the container's restart tries again
	}
	log.Printf("the node registered %s", p.name)
	return &registration.RegistrationStatusResponse{}, nil
}
