package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"holdfast/test/servers"
)

// profile starts processor profiles of Holdfast's leader and of one follower, if the option
// -profiles asks for them. Of several variants of Holdfast, it takes the first.
// The returned function waits until they are saved.
func (t *turn) profile(ctx context.Context) (wait func()) {
	var saving sync.WaitGroup
	first := slices.IndexFunc(t.targets, func(target *servers.Target) bool { return target.Source == servers.Targets[0].Source })
	if t.profiles == "" || first < 0 || t.target != t.targets[first] {
		return saving.Wait
	}
	roles := map[string]*node{}
	for _, n := range t.cluster.nodes {
		if s, err := n.Status(); err == nil && s.Leader == n.Name {
			roles["leader"] = n
		} else {
			roles["follower"] = n
		}
	}
	for role, n := range roles {
		url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", n.Address(servers.MonitorPort), max(1, int(t.length.Seconds())))
		saving.Go(func() {
			if err := download(ctx, url, filepath.Join(t.profiles, t.load.name+"-"+role+".pprof")); err != nil {
				fmt.Fprintf(os.Stderr, "  no profile of the %s: %v\n", role, err)
			}
		})
	}
	return saving.Wait
}

func download(ctx context.Context, url, file string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return os.WriteFile(file, body, 0o644)
}
