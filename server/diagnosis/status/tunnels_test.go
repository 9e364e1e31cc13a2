package status

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestOnlyAMissingTunnelThatShouldExistIsReported(t *testing.T) {
	now := time.Now()
	longAgo := now.Add(-time.Hour)
	c := controllertest.New(t)
	add := func(name, outside string, ready corev1.ConditionStatus, since time.Time) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{nodenet.OutsideAnnotation: outside}}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, LastTransitionTime: metav1.NewTime(since)}}
		c.Put(node)
	}
	add("blocked", "true", corev1.ConditionTrue, longAgo)
	add("connected", "true", corev1.ConditionTrue, longAgo)
	add("inside", "", corev1.ConditionTrue, longAgo)
	add("lost", "true", corev1.ConditionUnknown, longAgo)
	add("new", "true", corev1.ConditionTrue, now)
	isMissing := func(node string) bool { return node != "connected" }

	problems := tunnelProblems(c.Store.View(), isMissing, longAgo, now)
	if len(problems) != 1 || !strings.Contains(problems[0].Reason, "from the outside node blocked, so") {
		t.Errorf("the problems are %+v", problems)
	}
	if problems := tunnelProblems(c.Store.View(), isMissing, now, now); len(problems) > 0 {
		t.Errorf("a server that has just started reports %+v", problems)
	}
}
