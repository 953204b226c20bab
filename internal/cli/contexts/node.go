package contexts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keelson-db/keelson/internal/base/textfile"
)

// apiServerManifest names the store of a kubeadm node, whether it runs on the node or elsewhere.
const apiServerManifest = "etc/kubernetes/manifests/kube-apiserver.yaml"

// Detect returns the distribution of the control-plane node whose file system is at root, and the connection to its store.
func Detect(root string) (distribution string, c Context, err error) {
	var found []string
	for _, name := range []string{"kubeadm", "k3s", "rke2"} {
		var one Context
		if name == "kubeadm" {
			one, err = detectKubeadm(root)
		} else {
			one, err = detectRancher(filepath.Join(root, "var/lib/rancher", name, "server"))
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, fs.ErrPermission):
			return "", c, fmt.Errorf("%w: the files of a control plane belong to root, so run this command and those that use the context with sudo", err)
		case err != nil:
			return "", c, err
		default:
			found, c = append(found, name), one
		}
	}
	switch len(found) {
	case 0:
		return "", c, fmt.Errorf("this is no control-plane node of kubeadm, k3s or RKE2 with an etcd: %s has neither %s nor "+
			"var/lib/rancher/{k3s,rke2}/server/db/etcd. Give --endpoints and the certificates", root, apiServerManifest)
	case 1:
		return found[0], c, nil
	}
	return "", Context{}, fmt.Errorf("this node has the files of %s: give --endpoints and the certificates of the one that runs", strings.Join(found, " and of "))
}

func detectKubeadm(root string) (c Context, err error) {
	path := filepath.Join(root, apiServerManifest)
	data, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	var pod struct {
		Spec struct {
			Containers []struct{ Command, Args []string }
		}
	}
	if err := yaml.Unmarshal(textfile.Decode(data), &pod); err != nil {
		return c, fmt.Errorf("read %s: %w", path, err)
	}
	files := map[string]*string{"--etcd-cafile": &c.CACert, "--etcd-certfile": &c.Cert, "--etcd-keyfile": &c.Key}
	for _, container := range pod.Spec.Containers {
		words := slices.Concat(container.Command, container.Args)
		for i, word := range words {
			name, value, joined := strings.Cut(word, "=")
			if !joined && i+1 < len(words) {
				value = words[i+1]
			}
			if name == "--etcd-servers" {
				c.Endpoints = strings.Split(value, ",")
			} else if file := files[name]; file != nil && value != "" {
				*file = filepath.Join(root, value)
			}
		}
	}
	if c.Endpoints == nil {
		return c, fmt.Errorf("%s has no --etcd-servers: give --endpoints and the certificates", path)
	}
	return c, nil
}

// detectRancher looks for the data, because a server with a SQL datastore has the certificates too.
func detectRancher(server string) (Context, error) {
	_, err := os.Stat(filepath.Join(server, "db", "etcd"))
	dir := filepath.Join(server, "tls", "etcd")
	return Context{
		Endpoints: []string{"https://127.0.0.1:2379"},
		CACert:    filepath.Join(dir, "server-ca.crt"), Cert: filepath.Join(dir, "client.crt"), Key: filepath.Join(dir, "client.key"),
	}, err
}
