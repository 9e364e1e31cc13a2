package streams

import (
	"encoding/json"
	"log/slog"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// handleDocuments registers the JSON documents of a kubelet. Clients ask for them with and without a final slash.
func handleDocuments(mux *http.ServeMux, cfg Config, log *slog.Logger) {
	for path, document := range map[string]func() any{
		"/pods":        func() any { return podList(cfg.Pods()) },
		"/runningpods": func() any { return podList(cfg.RunningPods()) },
		"/configz":     func() any { return map[string]any{"kubeletconfig": cfg.Settings} },
	} {
		serve := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(document()); err != nil {
				log.Debug("cannot send the response", "path", path, "error", err)
			}
		}
		mux.HandleFunc("GET "+path, serve)
		mux.HandleFunc("GET "+path+"/{$}", serve)
	}
}

func podList(pods []*corev1.Pod) *corev1.PodList {
	list := &corev1.PodList{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PodList"}, Items: make([]corev1.Pod, len(pods))}
	for i, pod := range pods {
		list.Items[i] = *pod
	}
	return list
}
