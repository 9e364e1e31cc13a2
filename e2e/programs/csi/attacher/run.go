package attacher

import (
	"context"
	"flag"
	"log"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	storageclient "k8s.io/client-go/kubernetes/typed/storage/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/holt-project/holt/e2e/programs/csi/socket"
)

// The resources that the attacher watches.
const (
	attachments = "volumeattachments"
	volumes     = "persistentvolumes"
)

// key is an item of the work queue.
type key struct{ resource, name string }

type attacher struct {
	driver, finalizer string
	controller        csi.ControllerClient
	can               map[csi.ControllerServiceCapability_RPC_Type]bool
	timeout           time.Duration
	defaultFSType     string

	core    *coreclient.CoreV1Client
	storage *storageclient.StorageV1Client
	queue   workqueue.TypedRateLimitingInterface[key]
}

// Run reads the command line, and attaches volumes until ctx ends.
func Run(ctx context.Context) error {
	var a attacher
	address := flag.String("csi-address", "/run/csi/socket", "the driver's socket")
	workers := flag.Int("worker-threads", 10, "the number of calls at once")
	firstRetry := flag.Duration("retry-interval-start", time.Second, "the pause after the first failure, which then doubles")
	lastRetry := flag.Duration("retry-interval-max", 5*time.Minute, "the longest pause after a failure")
	qps := flag.Float64("kube-api-qps", 5, "requests to the API in a second")
	burst := flag.Int("kube-api-burst", 10, "requests to the API in a burst")
	flag.DurationVar(&a.timeout, "timeout", 15*time.Second, "how long a call of the driver may take")
	flag.StringVar(&a.defaultFSType, "default-fstype", "", "the file system of a volume that names none")
	flag.String("feature-gates", "", "ignored: errors always have their code")
	flag.Parse()

	config, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	config.QPS = float32(*qps)
	config.Burst = *burst
	a.core = coreclient.NewForConfigOrDie(config)
	a.storage = storageclient.NewForConfigOrDie(config)
	if err := a.connect(ctx, *address); err != nil {
		return err
	}
	a.queue = workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[key](*firstRetry, *lastRetry))
	context.AfterFunc(ctx, a.queue.ShutDown)
	var group sync.WaitGroup
	group.Go(func() {
		watch(ctx, a.storage.RESTClient(), attachments, &storagev1.VolumeAttachment{}, a.attachmentEvents())
	})
	group.Go(func() { watch(ctx, a.core.RESTClient(), volumes, &corev1.PersistentVolume{}, a.volumeEvents()) })
	for range *workers {
		group.Go(func() { a.work(ctx) })
	}
	group.Wait()
	return nil
}

// connect learns the driver's name and capabilities. The connection lasts as long as the process.
func (a *attacher) connect(ctx context.Context, address string) error {
	conn, err := socket.Dial(address)
	if err != nil {
		return err
	}
	if a.driver, err = socket.AwaitDriver(ctx, conn); err != nil {
		return err
	}
	a.finalizer = "external-attacher/" + regexp.MustCompile(`[^a-zA-Z0-9-]`).ReplaceAllString(a.driver, "-")
	if strings.HasSuffix(a.finalizer, "-") {
		a.finalizer += "X"
	}
	a.controller = csi.NewControllerClient(conn)
	a.can = map[csi.ControllerServiceCapability_RPC_Type]bool{}
	response, err := a.controller.ControllerGetCapabilities(ctx, &csi.ControllerGetCapabilitiesRequest{})
	for _, capability := range response.GetCapabilities() {
		a.can[capability.GetRpc().GetType()] = true
	}
	return err
}

func watch(ctx context.Context, client cache.Getter, resource string, kind runtime.Object, handler cache.ResourceEventHandler) {
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(client, resource, "", fields.Everything()), ObjectType: kind, Handler: handler,
	})
	informer.RunWithContext(ctx)
}

func (a *attacher) attachmentEvents() cache.ResourceEventHandler {
	add := func(object any) {
		if va := object.(*storagev1.VolumeAttachment); va.Spec.Attacher == a.driver {
			a.queue.Add(key{attachments, va.Name})
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc: add,
		UpdateFunc: func(before, after any) { // the attacher's own writes must not cut the backoff short
			old := before.(*storagev1.VolumeAttachment)
			va := after.(*storagev1.VolumeAttachment)
			if old.UID != va.UID || !old.DeletionTimestamp.Equal(va.DeletionTimestamp) {
				add(va)
			}
		},
		DeleteFunc: func(object any) {
			if last, ok := object.(cache.DeletedFinalStateUnknown); ok {
				object = last.Obj
			}
			if va := object.(*storagev1.VolumeAttachment); va.Spec.Attacher == a.driver && va.Spec.Source.PersistentVolumeName != nil {
				a.queue.Add(key{volumes, *va.Spec.Source.PersistentVolumeName})
			}
		},
	}
}

func (a *attacher) volumeEvents() cache.ResourceEventHandler {
	add := func(object any) {
		if pv := object.(*corev1.PersistentVolume); a.holds(pv) {
			a.queue.Add(key{volumes, pv.Name})
		}
	}
	return cache.ResourceEventHandlerFuncs{AddFunc: add, UpdateFunc: func(_, after any) { add(after) }}
}

func (a *attacher) work(ctx context.Context) {
	for {
		item, shutDown := a.queue.Get()
		if shutDown {
			return
		}
		reconcile := a.reconcileAttachment
		if item.resource == volumes {
			reconcile = a.releaseVolume
		}
		if err := reconcile(ctx, item.name); err != nil {
			log.Printf("%s/%s: %v", item.resource, item.name, err)
			a.queue.AddRateLimited(item)
		} else {
			a.queue.Forget(item)
		}
		a.queue.Done(item)
	}
}
