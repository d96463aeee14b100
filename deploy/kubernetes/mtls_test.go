package main

import (
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"

	"signet/config"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// requiredConfig holds the settings that the chart requires under config. A test that
// overrides config must repeat them, because the override replaces the whole config section
// of the values file.
const requiredConfig = `config:
  issuer: https://tokens.example.com
  vault: {address: "https://vault.example.com:8200"}
  redis: {addresses: ["redis.example.com:6379"]}
`

// TestMutualTLSExample renders the example in docs/reference/helm.md.
func TestMutualTLSExample(t *testing.T) {
	values := doctest.Read(t, "docs/reference/helm.md").Code(t, "Mutual TLS", 0)
	all := renderObjects(t, "minimal", strings.Replace(values, "config:\n", requiredConfig, 1))
	replicas, keeper := find[*apps.Deployment](t, all, "signet"), find[*apps.Deployment](t, all, "signet-keeper")
	checkPod(t, all, replicas, []string{"signet-mtls", "workload-ca"})
	checkPod(t, all, keeper, nil)
	checkSelectors(t, all, replicas, keeper)
	loadConfig(t, all, keeper)

	if got := loadConfig(t, all, replicas).Listen.MTLS.Address; got != config.DefaultMTLSAddress {
		t.Errorf("got address %q, want %q", got, config.DefaultMTLSAddress)
	}
	if ports := replicas.Spec.Template.Spec.Containers[0].Ports; !slices.Contains(ports, core.ContainerPort{Name: "mtls", ContainerPort: 8443}) {
		t.Errorf("got container ports %v, want mtls on 8443", ports)
	}
	if hasPort(keeper, "mtls") {
		t.Error("the keeper exposes the mutual TLS port")
	}
	ports := find[*core.Service](t, all, "signet").Spec.Ports
	if len(ports) != 2 {
		t.Fatalf("got Service ports %v, want http and mtls", ports)
	}
	expect.Equal(t, "the Service's second port", ports[1].Port, 8443)
	expect.Equal(t, "the second port's target", ports[1].TargetPort.StrVal, "mtls")
	if rule := mtlsRule(t, all); rule == nil || len(rule.From) != 1 {
		t.Errorf("got ingress rule %v, want a rule with the peer from mtlsFrom", rule)
	}
}

func TestMutualTLSAllowsAllPeersByDefault(t *testing.T) {
	all := renderObjects(t, "all", requiredConfig+"  "+jobResults+"\n  listen: {mtls: {url: 'https://mtls.example.com'}}")
	checkIngress(t, all)
	if rule := mtlsRule(t, all); rule == nil || len(rule.From) != 0 {
		t.Errorf("got ingress rule %v, want a rule without peers", rule)
	}
}

func TestMutualTLSPortIsClosedByDefault(t *testing.T) {
	all := renderObjects(t, "minimal", "")
	expect.Equal(t, "the replicas have the mtls port", hasPort(find[*apps.Deployment](t, all, "signet"), "mtls"), false)
	expect.Equal(t, "number of Service ports", len(find[*core.Service](t, all, "signet").Spec.Ports), 1)
	expect.Equal(t, "ingress rule for mtls", mtlsRule(t, all), nil)
}

func TestMutualTLSSchema(t *testing.T) {
	for mtls, want := range map[string]string{
		"{}":                                   "missing property 'url'",
		"{url: 'http://m'}":                    "'/config/listen/mtls/url'",
		"{url: 'https://m', address: ':9443'}": "'/config/listen/mtls/address'",
	} {
		_, err := render(loadValues(t, "minimal", requiredConfig+"  listen: {mtls: "+mtls+"}"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", mtls, err, want)
		}
	}
}

// mtlsRule returns the NetworkPolicy's rule for the mutual TLS port, or nil if there is no
// such rule.
func mtlsRule(t *testing.T, all objects) *networking.NetworkPolicyIngressRule {
	t.Helper()
	for _, rule := range find[*networking.NetworkPolicy](t, all, "signet").Spec.Ingress {
		if rule.Ports[0].Port.StrVal == "mtls" {
			return &rule
		}
	}
	return nil
}
