package apparmor_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/hypervisor/apparmor"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got := string(testutil.MustGet(os.ReadFile(path))(t)); got != want {
		t.Errorf("%s has\n%s\nwant\n%s", path, got, want)
	}
}

func TestProfileHasExactlyTheGivenPaths(t *testing.T) {
	dir := testutil.MustGet(filepath.EvalSymlinks(t.TempDir()))(t)
	p, profile := apparmor.Profiles(dir), dir+"/libvirt-1"
	testutil.Must(t, errors.Join(os.Symlink(dir, dir+"/link"),
		os.WriteFile(dir+"/TEMPLATE.qemu", []byte("profile LIBVIRT_TEMPLATE {\n  /own r,\n}\n"), 0o644)))
	const head = "profile libvirt-1 {\n  /own r,\n  #include if exists <libvirt/libvirt-1.files>\n"

	testutil.Must(t, p.Set("1", dir+"/link/memory"))
	testutil.Must(t, errors.Join(p.Add("1", `/a*"b`), p.Add("1", `/a*"b`)))
	wantFile(t, profile, head+`  "`+dir+`/memory" rw, # aureole`+"\n"+`  "/a\*\"b" rw, # aureole`+"\n}\n")
	testutil.Must(t, p.Set("1"))
	wantFile(t, profile, head+"}\n")
	testutil.Must(t, errors.Join(p.Remove("1"), p.Set("1")))
	if _, err := os.Stat(profile); err == nil {
		t.Error("a VM without further paths has a profile, want that left to libvirt")
	}
}

func TestUnfreezeLiftsOnlyTheDenialsOfTheGivenFiles(t *testing.T) {
	dir := t.TempDir()
	p, list := apparmor.Profiles(dir), dir+"/libvirt-1.files"
	testutil.Must(t, os.WriteFile(list, []byte(`"/v" rk, deny "/v" w, deny "/v.1" w, deny "/image" w,`), 0o644))
	testutil.Must(t, errors.Join(p.Unfreeze("1", "/v", "/of/another"), p.Unfreeze("unconfined", "/v")))
	wantFile(t, list, `"/v" rk,      "/v" w, deny "/v.1" w, deny "/image" w,`)
}
