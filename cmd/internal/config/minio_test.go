package config_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestMinIOSettingsReplaceThoseOfTheImage(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"password": "from a file\n", "public.crt": "", "env": "# MINIO_DOMAIN=no\nexport MINIO_REGION=\"north\"\n",
	} {
		testutil.Must(t, os.WriteFile(name, []byte(text), 0o600))
	}
	m := config.MinIO{Drives: []string{"/d{09...10}/{1...2}"}, ConsoleAddress: ":9001", CertsDir: "."}
	environ, warnings, err := m.Translate(strings.Fields(`AUREOLE_DATA=/var/lib/aureole AUREOLE_LISTEN=0.0.0.0:9000
		AUREOLE_ADMIN_LISTEN=0.0.0.0:9001 MINIO_ADDRESS=:80 MINIO_ACCESS_KEY=old MINIO_ROOT_USER=admin
		MINIO_ROOT_PASSWORD_FILE=password MINIO_CONFIG_ENV_FILE=env MINIO_DOMAIN=a.test,b.test
		MINIO_KMS_AUTO_ENCRYPTION=on`))
	testutil.Must(t, err)
	c := testutil.MustGet(config.Load(nil, environ))(t)
	got := fmt.Sprintln(c.Data, c.Listen, c.ConsoleListen, c.AdminListen, c.RootAccessKeyID, c.RootSecretAccessKey,
		c.Region, c.Domains, c.DefaultEncryption, c.TLSKey, len(warnings))
	want := "[/d09/1 /d09/2 /d10/1 /d10/2] :80 :9001 off admin from a file north [a.test b.test] AES256 private.key 1\n"
	if got != want {
		t.Errorf("the settings are %swant %s", got, want)
	}
}

func TestMinIODrivesThatAreRefused(t *testing.T) {
	for _, drive := range []string{"", "http://m{1...4}/data", "/d{1..4}", "/d{4...1}", "/{1...99}{1...99}", "/a,b"} {
		if _, _, err := (config.MinIO{Drives: []string{drive}}).Translate(nil); !errors.Is(err, config.ErrInvalid) {
			t.Errorf("server %q returned %v, want ErrInvalid", drive, err)
		}
	}
}
