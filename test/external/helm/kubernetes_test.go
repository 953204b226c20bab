package helm

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"

	"github.com/keelson-db/keelson/test/harness"
)

const (
	// commandTimeout is the timeout of a container that runs one command.
	commandTimeout = 2 * time.Minute
	// probeTimeout is the timeout of one health check.
	probeTimeout = 9 * time.Second
	// readyTimeout is the timeout for a member to become ready on a busy machine.
	readyTimeout = 3 * time.Minute
)

//go:embed pod.sh
var podScript string

// kubernetes runs containers as Kubernetes would: with the rendered command, environment, user and volumes, a read-only
// root file system, a network namespace and an address of their own.
type kubernetes struct {
	net     *harness.Network
	image   string // root file system of the image
	volumes string // directory of the persistent volumes, by claim
	objects objects
	secret  map[string]string // files of the secret with certificates
	hosts   string            // file with the names that the pods resolve
	pods    map[string]*pod   // running pods of members

	// publishNotReady makes the names of pods resolve before they are ready, as the headless service demands.
	publishNotReady bool
}

// pod is a running pod of a member.
type pod struct {
	name, addr string
	prefix     []string // starts a program in the pod's network
	process    *harness.Proc
	probe      string // URL of the readiness probe
	ready      bool
}

func newKubernetes(t *testing.T, rendered objects) *kubernetes {
	t.Helper()
	k := &kubernetes{
		net: harness.NewNetwork(t), image: t.TempDir(), volumes: t.TempDir(), pods: map[string]*pod{}, objects: rendered,
		secret: createSecret(t),
	}
	server, err := os.ReadFile(harness.Programs(t).Server)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"usr/local/bin", "etc/keelson/config", "etc/keelson/tls", "var/lib/keelson", "backup"} {
		if err := os.MkdirAll(filepath.Join(k.image, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	k.hosts = filepath.Join(t.TempDir(), "hosts")
	writeFile(t, filepath.Join(k.image, "usr/local/bin/keelson"), string(server), 0o755)
	writeFile(t, filepath.Join(k.image, "etc/hosts"), "", 0o644)
	writeFile(t, k.hosts, "", 0o644)
	return k
}

func writeFile(t *testing.T, name, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

// publish updates the names: each pod has one, and the service for clients leads to the pods that are ready.
func (k *kubernetes) publish(t *testing.T) {
	t.Helper()
	names := "127.0.0.1 localhost\n"
	for _, p := range k.pods {
		if p.ready || k.publishNotReady {
			names += fmt.Sprintf("%s %s.%s-peers.db.svc\n", p.addr, p.name, setOf(p.name))
		}
		if p.ready {
			names += p.addr + " " + setOf(p.name) + ".db.svc\n"
		}
	}
	writeFile(t, k.hosts, names, 0o644) // in place: the file is mounted into the pods
}

// command returns the command line that runs the only container of a pod, after its network prefix. If other is not
// empty, it runs that command instead, as "kubectl exec" does.
func (k *kubernetes) command(t *testing.T, name string, spec *core.PodSpec, other ...string) []string {
	t.Helper()
	c := spec.Containers[0]
	line := []string{"unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", podScript, "pod.sh", k.image, k.hosts, "/etc/hosts", "ro"}
	for _, m := range c.VolumeMounts {
		mode := "rw"
		if m.ReadOnly {
			mode = "ro"
		}
		line = append(line, k.volume(t, name, spec, m.Name), m.MountPath, mode)
	}
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		t.Skipf("NOT TESTED HERE: containers need chroot: %v", err)
	}
	line = append(line, "--", "env", "-i", "PATH=/usr/local/bin:/usr/bin:/bin")
	variables := []string{}
	for _, e := range c.Env {
		value := e.Value
		if e.ValueFrom != nil && e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = name
		}
		line = append(line, e.Name+"="+value)
		variables = append(variables, "$("+e.Name+")", value)
	}
	user := spec.SecurityContext
	line = append(line, chroot, fmt.Sprintf("--userspec=%d:%d", *user.RunAsUser, *user.RunAsGroup), "--groups=", k.image)
	if len(other) > 0 {
		return append(line, other...)
	}
	for _, word := range append(c.Command, c.Args...) {
		line = append(line, strings.NewReplacer(variables...).Replace(word))
	}
	return line
}

// volume returns the directory of a volume of a pod.
func (k *kubernetes) volume(t *testing.T, name string, spec *core.PodSpec, volume string) string {
	t.Helper()
	group := int(*spec.SecurityContext.FSGroup)
	for _, v := range spec.Volumes {
		switch {
		case v.Name != volume:
		case v.ConfigMap != nil:
			return writeVolume(t, find[core.ConfigMap](t, k.objects, v.ConfigMap.Name).Data, 0o644, group)
		case v.Secret != nil:
			return writeVolume(t, k.secret, os.FileMode(*v.Secret.DefaultMode), group)
		default:
			return k.claim(t, v.PersistentVolumeClaim.ClaimName, group)
		}
	}
	return k.claim(t, volume+"-"+name, group) // from the templates of the stateful set
}

// writeVolume creates a volume with files.
func writeVolume(t *testing.T, files map[string]string, mode os.FileMode, group int) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		writeFile(t, file, text, mode)
		if err := os.Chown(file, 0, group); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// claim returns the directory of a persistent volume and creates it if necessary.
func (k *kubernetes) claim(t *testing.T, name string, group int) string {
	t.Helper()
	dir := filepath.Join(k.volumes, name)
	err := os.MkdirAll(dir, 0o770)
	if err == nil {
		err = os.Chown(dir, 0, group)
	}
	if err == nil {
		err = os.Chmod(dir, 0o770|os.ModeSetgid)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// start starts the pod of a member with a new address.
func (k *kubernetes) start(t *testing.T, name string) *pod {
	t.Helper()
	spec := k.memberSpec(t, name)
	p := &pod{name: name}
	p.addr, p.prefix = k.net.AddHost(t)
	probe, container := spec.Containers[0].ReadinessProbe.HTTPGet, spec.Containers[0]
	for _, port := range container.Ports {
		if port.Name == probe.Port.StrVal {
			p.probe = fmt.Sprintf("http://%s:%d%s", p.addr, port.ContainerPort, probe.Path)
		}
	}
	k.pods[name] = p
	k.publish(t)
	line := append(p.prefix, k.command(t, name, spec)...)
	p.process = harness.StartProgram(t, line[0], line[1:]...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, p.process.Err.Tail(3000))
		}
	})
	return p
}

// waitReady waits until the readiness probe of a pod succeeds. Its name then resolves in any case.
func (k *kubernetes) waitReady(t *testing.T, p *pod) {
	t.Helper()
	harness.Eventually(t, readyTimeout, p.name+" is ready", func() error {
		if p.process.Exited() {
			t.Fatalf("%s has ended", p.name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), probeTimeout)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.probe, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
	p.ready = true
	k.publish(t)
}

// kill ends all processes of a pod.
func (k *kubernetes) kill(t *testing.T, p *pod) {
	t.Helper()
	delete(k.pods, p.name)
	k.publish(t)
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", p.process.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	var first int
	if _, err := fmt.Sscan(string(children), &first); err != nil {
		t.Fatalf("find the first process of %s: %v", p.name, err)
	}
	// Its parent ends when the kernel has ended all processes of the pod.
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if _, err := p.process.Wait(commandTimeout); err != nil {
		t.Fatal(err)
	}
}

// runPod runs the pod of a job and waits for its end.
func (k *kubernetes) runPod(t *testing.T, spec *core.PodSpec) string {
	t.Helper()
	_, prefix := k.net.AddHost(t)
	return k.run(t, append(prefix, k.command(t, "job", spec)...))
}

// exec runs a command in the pod of a member, as "kubectl exec" does, and returns its output.
func (k *kubernetes) exec(t *testing.T, p *pod, command ...string) string {
	t.Helper()
	return k.run(t, append(p.prefix, k.command(t, p.name, k.memberSpec(t, p.name), command...)...))
}

func (k *kubernetes) run(t *testing.T, line []string) string {
	t.Helper()
	r := harness.Run(t, commandTimeout, "/", nil, line[0], line[1:]...)
	if r.Code != 0 {
		t.Fatalf("%q ends with exit code %d: %s%s", line[len(line)-3:], r.Code, r.Out, r.Err)
	}
	return r.Out
}
