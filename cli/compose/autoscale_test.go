package compose

import (
	"fmt"
	"testing"
)

func TestAutoscale(t *testing.T) {
	const file = `services:
  web: {image: x, x-holt: {host: a.test, port: 80, sleep: 10m, autoscale: {max: 12}}}
  api: {image: x, expose: [80], deploy: {update_config: {order: stop-first}}, x-holt: {autoscale: {min: 2, max: "5", connections: 50}}}`
	expect(t, objects(t, load(t, inCluster(shop(t, file), Cluster{}))), `1 HorizontalPodAutoscaler web ...scaleUp:{policies:[{periodSeconds:15,type:Pods,value:12}]}},maxReplicas:12
		HorizontalPodAutoscaler web ...metrics:[{pods:{metric:{name:open-requests.holt.dev},target:{averageValue:10,type:AverageValue}},type:Pods}],minReplicas:1
		HorizontalPodAutoscaler api ...metrics:[{pods:{metric:{name:open-connections.holt.dev},target:{averageValue:50,type:AverageValue}},type:Pods}],minReplicas:2
		HorizontalPodAutoscaler api ...scaleTargetRef:{apiVersion:apps/v1,kind:Deployment,name:api}
		Deployment web ...holt.dev/sleep-after:10m
		! Deployment ...replicas:
		! Service api-vip ...publishNotReadyAddresses
		! Ingress api`)
}

func TestAutoscaleIsRejected(t *testing.T) {
	const valid = "x-holt: {autoscale: {max: 3, connections: 5}}"
	for keys, want := range map[string]string{
		"x-holt: {autoscale: 5}":                                "must be a mapping",
		"x-holt: {autoscale: {}}":                               "the largest number of pods is required",
		"x-holt: {autoscale: {max: 3}}":                         "it needs a target",
		"x-holt: {autoscale: {max: 3, requests: 5}}":            "only the requests of a site",
		"x-holt: {autoscale: {max: 3, min: 0}}":                 "autoscale.min...use sleep",
		"x-holt: {autoscale: {max: 1.5}}":                       "autoscale.max...a whole number",
		"x-holt: {autoscale: {max: 3, min: 4, connections: 5}}": "min is above max",
		"x-holt: {autoscale: {max: 3, cpu: 5}}":                 "autoscale.cpu...unknown",
		"scale: 2, " + valid:                                    "set min here instead",
		"deploy: {mode: global}, " + valid:                      "on every node cannot be scaled",
		"deploy: {endpoint_mode: dnsrr}, " + valid:              "does not see the connections",
		"network_mode: host, " + valid:                          "compete for their node's ports",
		"volumes: ['data:/data'], " + valid:                     "volumes or devices at once",
		"volumes: [/data], " + valid:                            "replicas cannot each have their own volume",
	} {
		options := inCluster(shop(t, "volumes: {data: {}}\nservices: {a: {image: x, "+keys+"}}"), Cluster{})
		options.Allow = allowAll
		_, err := Load(t.Context(), options)
		expect(t, fmt.Sprint(err), want)
	}
	_, err := Load(t.Context(), inCluster(shop(t, "services: {a: {image: x, "+valid+"}}"), Cluster{LacksRules: true}))
	expect(t, fmt.Sprint(err), "finish the upgrade")
}

func TestAutoscaleAtItsLimits(t *testing.T) {
	const file = `volumes: {data: {}}
services:
  web:
    image: x
    volumes: ["data:/data"]
    deploy: {update_config: {order: start-first}}
    x-holt: {host: a.test, port: 80, autoscale: {min: 4, max: 4, connections: 50}}`
	expect(t, objects(t, load(t, inCluster(shop(t, file), Cluster{}))), `1 HorizontalPodAutoscaler web ...minReplicas:4
		HorizontalPodAutoscaler web ...open-connections
		! HorizontalPodAutoscaler ...open-requests`)
}
