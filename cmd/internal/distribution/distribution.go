// Package distribution knows where Linux distributions publish their cloud images, and under which owners, names and
// parameters AWS has them. It finds the newest image and downloads it.
//
// A download is bounded in size and in time, and ends with an error instead of io.EOF unless it has the published
// checksum. Where the distribution signs, the signature must come from a key whose fingerprint this package knows. The
// package writes no files, and knows nothing of Aureole's server.
package distribution

import (
	"regexp"
	"slices"
	"strings"
)

// Release is a release of a distribution for x86_64.
type Release struct {
	Name  string // such as debian-12
	Title string
	User  string // the default login user
	Base  string // the URL that a mirror replaces

	// How the image is registered, as on AWS.
	Owner, Alias string
	ImageName    string // with * for the build
	RootName     string
	SizeGiB      int // size of the root volume; 0 means the size of the disk
	BootMode     string
	Parameters   []string // parameters of Systems Manager

	directory string // below Base
	file      string // the image, with * for the build if the name has one
	build     string // a regular expression for that *
	// sums is the file that lists the directory's images with their checksums. If it is empty, the server's listing of
	// the directory names the images, and each has its checksum in FILE.sha512.
	sums    string
	signing signing
}

// hybrid is the boot mode of a disk that has boot loaders for both BIOS and UEFI.
const hybrid = "uefi-preferred"

// All returns the releases that can be pulled.
func All() []Release {
	return []Release{
		debian("12", "bookworm"), debian("13", "trixie"),
		ubuntu("22.04", "jammy", "hvm-ssd", "gp2"), ubuntu("24.04", "noble", "hvm-ssd-gp3", "gp3"),
		ubuntu("26.04", "resolute", "hvm-ssd-gp3", "gp3"),
		almaLinux("9", "BF18AC2876178908D6E71267D36CB86CB86B3716"),
		almaLinux("10", "EE6DB7B98F5BF5EDD9DA0DE5DEE5C11CC2A1E572"),
		rocky("9", "21CB256AE16FC54C6E652949702D426D350D275D"),
		rocky("10", "FC226859C0860BF0DDB95B085B106C736FEDFC85"),
		fedora("44", "1.7", "36F612DCF27F7D1A48A835E4DBFCF71C6D9F90A6"),
		fedora("45", "1.4", "4F50A6114CD5C6976A7F1179655A4B02F577861E"),
		alpine("3.23", "generic_", "bios-", "legacy-bios"), alpine("3.24", "", "", hybrid),
	}
}

// Find returns the release of a name.
func Find(name string) (Release, bool) {
	for _, r := range All() {
		if r.Name == name {
			return r, true
		}
	}
	return Release{}, false
}

// IsPublisher reports whether an account id belongs to a well-known publisher of images on AWS.
func IsPublisher(id string) bool {
	const amazonLinux, redHat, suse, marketplace = "137112412989", "309956199498", "013907871322", "679593333241"
	return slices.Contains([]string{amazonLinux, redHat, suse, marketplace}, id) ||
		slices.ContainsFunc(All(), func(r Release) bool { return r.Owner == id })
}

func debian(version, codename string) Release {
	const path = "/aws/service/debian/release/"
	return Release{
		Name: "debian-" + version, Title: "Debian " + version, User: "debian",
		Owner: "136693071363", Alias: "amazon", ImageName: "debian-" + version + "-amd64-*",
		RootName: "/dev/xvda", SizeGiB: 8, BootMode: hybrid,
		Parameters: []string{path + version + "/latest/amd64", path + codename + "/latest/amd64"},

		Base: "https://cloud.debian.org/images/cloud", directory: codename + "/latest",
		file: "debian-" + version + "-genericcloud-amd64.qcow2", sums: "SHA512SUMS",
	}
}

func ubuntu(version, codename, kind, volume string) Release {
	const path = "/aws/service/canonical/ubuntu/server/"
	const key = "D2EB44626FDDC30B513D5BB71A5D6C4C7DB87C81" // UEC Image Automatic Signing Key
	current := "/stable/current/amd64/hvm/ebs-" + volume + "/ami-id"
	return Release{
		Name: "ubuntu-" + version, Title: "Ubuntu " + version + " LTS", User: "ubuntu",
		Owner: "099720109477", Alias: "amazon",
		ImageName: "ubuntu/images/" + kind + "/ubuntu-" + codename + "-" + version + "-amd64-server-*",
		SizeGiB:   8, BootMode: hybrid,
		Parameters: []string{path + version + current, path + codename + current},

		Base: "https://cloud-images.ubuntu.com", directory: "releases/" + codename + "/release",
		file: "ubuntu-" + version + "-server-cloudimg-amd64.img", sums: "SHA256SUMS",
		signing: signing{key, "https://keyserver.ubuntu.com/pks/lookup?op=get&options=mr&search=0x" + key, ".gpg"},
	}
}

// datedBuild matches a minor version with a date, such as 9.8-20260525.0.
const datedBuild = `\d+\.\d+-\d{8}(?:\.\d+)?`

func almaLinux(version, fingerprint string) Release {
	return Release{
		Name: "almalinux-" + version, Title: "AlmaLinux " + version, User: "almalinux",
		Owner: "764336703387", ImageName: "AlmaLinux OS * x86_64", BootMode: hybrid,

		Base: "https://repo.almalinux.org/almalinux", directory: version + "/cloud/x86_64/images",
		file: "AlmaLinux-" + version + "-GenericCloud-*.x86_64.qcow2", build: datedBuild, sums: "CHECKSUM",
		signing: signing{fingerprint, "RPM-GPG-KEY-AlmaLinux-" + version, ".asc"},
	}
}

func rocky(version, fingerprint string) Release {
	return Release{
		Name: "rocky-" + version, Title: "Rocky Linux " + version, User: "rocky",
		Owner: "792107900819", ImageName: "Rocky-" + version + "-EC2-Base-*.x86_64", BootMode: hybrid,

		Base: "https://dl.rockylinux.org/pub/rocky", directory: version + "/images/x86_64",
		file: "Rocky-" + version + "-GenericCloud-Base-*.x86_64.qcow2", build: datedBuild, sums: "CHECKSUM",
		signing: signing{fingerprint, "RPM-GPG-KEY-Rocky-" + version, ".asc"},
	}
}

// fedora returns a release of Fedora, whose directory has only one build.
func fedora(version, build, fingerprint string) Release {
	return Release{
		Name: "fedora-" + version, Title: "Fedora " + version, User: "fedora",
		Owner: "125523088429", ImageName: "Fedora-Cloud-Base-AmazonEC2.x86_64-" + version + "-*", BootMode: hybrid,

		// Not download.fedoraproject.org, which would redirect the request for the checksum to a mirror.
		Base:      "https://dl.fedoraproject.org/pub/fedora/linux",
		directory: "releases/" + version + "/Cloud/x86_64/images",
		file:      "Fedora-Cloud-Base-Generic-" + version + "-*.x86_64.qcow2", build: regexp.QuoteMeta(build),
		sums:    "Fedora-Cloud-" + version + "-" + build + "-x86_64-CHECKSUM",
		signing: signing{fingerprint, "https://fedoraproject.org/fedora.gpg", ""},
	}
}

// alpine returns a release of Alpine. Since 3.24.2 one image serves all clouds and both kinds of firmware.
func alpine(version, cloud, firmware, bootMode string) Release {
	return Release{
		Name: "alpine-" + version, Title: "Alpine Linux " + version, User: "alpine",
		Owner: "538276064493", ImageName: "alpine-*", RootName: "/dev/xvda", BootMode: bootMode,

		Base: "https://dl-cdn.alpinelinux.org/alpine", directory: "v" + version + "/releases/cloud",
		file:  cloud + "alpine-*.qcow2",
		build: regexp.QuoteMeta(version) + `\.\d+-x86_64-` + firmware + `cloudinit-r\d+`,
		signing: signing{"F26ADFADBAE702EF7AF637459DA7EF23BFFCDF22", "https://alpinelinux.org/keys/tomalok.asc",
			".asc"},
	}
}

// NameOf returns the name of the machine image of a build.
func (r *Release) NameOf(build string) string {
	if strings.HasPrefix(r.ImageName, "AlmaLinux") { // 9.8-20260526 is 9.8.20260526 on AWS
		build = strings.ReplaceAll(build, "-", ".")
	}
	return strings.Replace(r.ImageName, "*", build, 1)
}
