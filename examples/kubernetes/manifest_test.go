package kubernetes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// manifest is kv.yaml, and the pod of recover.yaml.
type manifest struct {
	services []*corev1.Service
	budget   *policyv1.PodDisruptionBudget
	network  *networkingv1.NetworkPolicy
	set      *appsv1.StatefulSet
	rescue   *corev1.Pod
}

// read decodes the manifest strictly: unknown and repeated fields are errors, as with kubectl apply
// --validate=strict.
func read(t *testing.T) (m manifest) {
	t.Helper()
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{appsv1.AddToScheme, corev1.AddToScheme, networkingv1.AddToScheme, policyv1.AddToScheme} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	var text []byte
	for _, file := range []string{"kv.yaml", "recover.yaml"} {
		part, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text = append(append(text, "---\n"...), part...)
	}
	for documents := yaml.NewDocumentDecoder(io.NopCloser(bytes.NewReader(text))); ; {
		document := make([]byte, len(text))
		n, err := documents.Read(document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		object, _, err := decoder.Decode(document[:n], nil, nil)
		if err != nil {
			t.Fatalf("%v in\n%s", err, document[:n])
		}
		switch object := object.(type) {
		case *corev1.Service:
			m.services = append(m.services, object)
		case *policyv1.PodDisruptionBudget:
			m.budget = object
		case *networkingv1.NetworkPolicy:
			m.network = object
		case *appsv1.StatefulSet:
			m.set = object
		case *corev1.Pod:
			m.rescue = object
		default:
			t.Errorf("%T is not checked", object)
		}
	}
	if len(m.services) != 2 || m.budget == nil || m.network == nil || m.set == nil || m.rescue == nil {
		t.Fatalf("the manifest has %+v", m)
	}
	return m
}

// TestManifest checks what refers to something else by name or label, which no API server checks.
func TestManifest(t *testing.T) {
	m := read(t)
	pod := &m.set.Spec.Template
	for name, selector := range map[string]labels.Set{
		"service " + m.services[0].Name: m.services[0].Spec.Selector, "service " + m.services[1].Name: m.services[1].Spec.Selector,
		"disruption budget": m.budget.Spec.Selector.MatchLabels, "network policy": m.network.Spec.PodSelector.MatchLabels,
		"stateful set": m.set.Spec.Selector.MatchLabels, "spread": pod.Spec.TopologySpreadConstraints[0].LabelSelector.MatchLabels,
	} {
		if len(selector) == 0 || !selector.AsSelector().Matches(labels.Set(pod.Labels)) {
			t.Errorf("%s selects %v, the pods have %v", name, selector, pod.Labels)
		}
	}
	if peers := m.services[0]; peers.Name != m.set.Spec.ServiceName || peers.Spec.ClusterIP != corev1.ClusterIPNone || !peers.Spec.PublishNotReadyAddresses {
		t.Errorf("nodes can't find each other by service %s: %+v", peers.Name, peers.Spec)
	}
	if strategy := m.set.Spec.UpdateStrategy; strategy.Type != appsv1.OnDeleteStatefulSetStrategyType {
		t.Errorf("the update strategy is %q, want OnDelete: a rolling update stops a pod while another is down", strategy.Type)
	}
	node := &pod.Spec.Containers[0]
	for what, probe := range map[string]*corev1.Probe{"startup": node.StartupProbe, "readiness": node.ReadinessProbe, "liveness": node.LivenessProbe} {
		if !slices.ContainsFunc(node.Ports, func(p corev1.ContainerPort) bool { return p.Name == probe.HTTPGet.Port.StrVal }) {
			t.Errorf("the %s probe asks port %v, which the container has not", what, &probe.HTTPGet.Port)
		}
	}
	for i := range *m.set.Spec.Replicas { // a list without one proves nothing, and no cluster would begin
		name := fmt.Sprintf("%s-%d.%s:7001", m.set.Name, i, m.services[0].Name)
		if !slices.ContainsFunc(node.Args, func(arg string) bool {
			list, ok := strings.CutPrefix(arg, "-join=")
			return ok && slices.Contains(strings.Split(list, ","), name)
		}) {
			t.Errorf("-join lacks %s: %q", name, node.Args)
		}
	}
	for _, s := range m.services {
		for _, port := range s.Spec.Ports {
			if !slices.ContainsFunc(node.Ports, func(p corev1.ContainerPort) bool { return p.Name == port.Name && p.ContainerPort == port.Port }) {
				t.Errorf("service %s has port %s, %d, which the container has not", s.Name, port.Name, port.Port)
			}
		}
	}
	if volume := m.set.Spec.VolumeClaimTemplates[0].Name + "-" + m.set.Name + "-0"; m.rescue.Spec.Volumes[0].PersistentVolumeClaim.ClaimName != volume {
		t.Errorf("recover.yaml uses %+v, want the volume %s", m.rescue.Spec.Volumes[0], volume)
	}
	if claim := m.set.Spec.VolumeClaimTemplates[0].Name; node.VolumeMounts[0].Name != claim {
		t.Errorf("the container mounts %s, want %s", node.VolumeMounts[0].Name, claim)
	}
	if mount, volume := node.VolumeMounts[1], pod.Spec.Volumes[0]; mount.Name != volume.Name || mount.MountPath != "/tls" {
		t.Errorf("the container mounts %s at %s, want %s at /tls", mount.Name, mount.MountPath, volume.Name)
	}
}
