package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	podresources "k8s.io/kubelet/pkg/apis/podresources/v1"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	switch os.Args[len(os.Args)-1] {
	case "serve":
		sick, stop := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
		defer stop()
		serveDriver(sick.Done())
		servePlugin(ctx, sick.Done())
	case "sicken":
		must(syscall.Kill(1, syscall.SIGUSR1))
	case "resources":
		printResources(ctx)
	case "look":
		look()
		<-ctx.Done()
	default:
		log.Fatal("usage: devices serve|sicken|resources|look")
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func value[T any](v T, err error) T {
	must(err)
	return v
}

func dial(socket string) *grpc.ClientConn {
	return value(grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true))))
}

// serve answers on a new socket until the program ends.
func serve(socket string, server *grpc.Server) {
	must(os.RemoveAll(socket))
	listener := value(net.Listen("unix", socket))
	go func() { must(server.Serve(listener)) }()
}

// reportHealth calls send at once, and again when the devices become sick.
func reportHealth(ctx context.Context, sick <-chan struct{}, send func(healthy bool) error) error {
	if err := send(true); err != nil {
		return err
	}
	select {
	case <-sick:
		if err := send(false); err != nil {
			return err
		}
	case <-ctx.Done():
	}
	<-ctx.Done()
	return nil
}

func look() {
	_, read := syscall.Open("/dev/given", syscall.O_RDONLY, 0)
	_, write := syscall.Open("/dev/given", syscall.O_WRONLY, 0)
	started, _ := os.ReadFile("/driver/started")
	hooked, _ := os.ReadFile("/dev/hooked")
	fmt.Printf("ids=%s cdi=%s annotated=%s claim=%s started=%s hooked=%s\nread: %v; write: %v; %v\n", os.Getenv("IDS"), os.Getenv("CDI"),
		os.Getenv("ANNOTATED"), os.Getenv("CLAIM"), started, hooked, read, write, os.WriteFile("/driver/started", nil, 0o600))
}

func printResources(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	lister := podresources.NewPodResourcesListerClient(dial("/var/lib/kubelet/pod-resources/kubelet.sock"))
	for _, d := range value(lister.GetAllocatableResources(ctx, &podresources.AllocatableResourcesRequest{})).Devices {
		fmt.Println("allocatable", d.ResourceName, d.DeviceIds, "numa", d.Topology.Nodes[0].ID)
	}
	for _, listed := range value(lister.List(ctx, &podresources.ListPodResourcesRequest{})).PodResources {
		pod := value(lister.Get(ctx, &podresources.GetPodResourcesRequest{PodName: listed.Name, PodNamespace: listed.Namespace})).PodResources
		for _, c := range pod.Containers {
			for _, d := range c.Devices {
				fmt.Println(pod.Name, c.Name, d.ResourceName, d.DeviceIds)
			}
			for _, claim := range c.DynamicResources {
				for _, d := range claim.ClaimResources {
					fmt.Println(pod.Name, c.Name, claim.ClaimNamespace, claim.ClaimName, d.DriverName, d.PoolName, d.DeviceName, d.GetShareId(), d.CdiDevices[0].Name)
				}
			}
		}
	}
}
