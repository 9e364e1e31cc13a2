package scheduler

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// A node with less than smallImages of the pod's images scores 0. With largeImages for each container, it gets maxScore.
const (
	smallImages = 23 << 20   // bytes
	largeImages = 1000 << 20 // bytes
)

// images maps an image name to the nodes that have the image: its size in bytes, by slot.
type images map[string]map[int]int64

// set replaces the images of the node's old object with the images of its new one. Either object may be nil.
func (im images) set(slot int, had, has *corev1.Node) {
	if had != nil {
		for _, i := range had.Status.Images {
			for _, name := range i.Names {
				delete(im[name], slot)
				if len(im[name]) == 0 {
					delete(im, name)
				}
			}
		}
	}
	if has == nil {
		return
	}
	for _, i := range has.Status.Images {
		for _, name := range i.Names {
			if im[name] == nil {
				im[name] = map[int]int64{}
			}
			im[name][slot] = i.SizeBytes
		}
	}
}

// imageScore prefers nodes that already have the pod's images, weighted by size. An image counts less the fewer nodes have it.
// Otherwise all pods of an image would crowd on the first node that pulled it.
func imageScore(cache *clusterCache, pod *corev1.Pod) scoreFunc {
	var found []map[int]int64
	containers := len(pod.Spec.InitContainers) + len(pod.Spec.Containers)
	for _, c := range append(append([]corev1.Container{}, pod.Spec.InitContainers...), pod.Spec.Containers...) {
		if on := cache.images[fullName(c.Image)]; len(on) > 0 {
			found = append(found, on)
		}
	}
	if len(found) == 0 {
		return nil
	}
	nodes := float64(len(cache.order))
	return func(slots []int, scores []float64) {
		most := float64(largeImages) * float64(containers)
		for i, slot := range slots {
			var sum float64
			for _, on := range found {
				sum += float64(on[slot]) * float64(len(on)) / nodes
			}
			scores[i] = maxScore * (min(max(sum, smallImages), most) - smallImages) / (most - smallImages)
		}
	}
}

// fullName adds the tag latest to a name without a tag, because nodes report images with tags.
func fullName(image string) string {
	if strings.LastIndex(image, ":") <= strings.LastIndex(image, "/") {
		return image + ":latest"
	}
	return image
}
