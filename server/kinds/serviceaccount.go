package kinds

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds/warnings"
)

func serviceAccount() *Kind {
	return &Kind{
		GVK:      corev1.SchemeGroupVersion.WithKind("ServiceAccount"),
		Resource: "serviceaccounts", Singular: "serviceaccount", ShortNames: []string{"sa"},
		Namespaced: true,
		New:        func() fsm.Value { return &corev1.ServiceAccount{} },
		NewList:    func() runtime.Object { return &corev1.ServiceAccountList{} },
		Warnings:   warn(warnings.ServiceAccount),
		Default: func(obj fsm.Value) {
			secrets := obj.(*corev1.ServiceAccount).Secrets
			for i := range secrets { // the Secrets are always in the account's own namespace
				secrets[i] = corev1.ObjectReference{Name: secrets[i].Name}
			}
		},
		Subresources: map[string]Subresource{
			"token": tokenRequest(),
		},
		Columns: []metav1.TableColumnDefinition{
			column("Secrets", "string", corev1.ServiceAccount{}.SwaggerDoc()["secrets"]), ageColumn(),
		},
		Row: func(obj fsm.Value, now time.Time) []any {
			return []any{int64(len(obj.(*corev1.ServiceAccount).Secrets)), age(obj, now)}
		},
	}
}
