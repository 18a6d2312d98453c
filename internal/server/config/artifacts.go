package config

import "net/url"

// Artifacts says where the files of artifacts are stored. By default, that is the data folder.
type Artifacts struct {
	Bucket   string `yaml:"bucket"`   // s3://BUCKET/PATH
	Endpoint string `yaml:"endpoint"` // https://HOST[:PORT]; empty: Amazon
	Region   string `yaml:"region"`
	// AccessKey is the ID of the key, and SecretKeyFile a file that only its owner can read.
	AccessKey     string `yaml:"access_key"`
	SecretKeyFile string `yaml:"secret_key_file"`
	CA            string `yaml:"ca"` // PEM file with the authorities of the endpoint, instead of the system's
}

func (a Artifacts) validate(fail func(format string, args ...any)) {
	if a == (Artifacts{}) {
		return
	}
	if u, err := url.Parse(a.Bucket); err != nil || u.Scheme != "s3" || u.Host == "" || u.User != nil {
		fail("artifacts.bucket: must be s3://BUCKET or s3://BUCKET/PATH")
	}
	if u, err := url.Parse(a.Endpoint); a.Endpoint != "" && (err != nil || u.Scheme != "https" || u.Host == "") {
		fail("artifacts.endpoint: must be https://HOST or https://HOST:PORT")
	}
	if a.AccessKey == "" || a.SecretKeyFile == "" {
		fail("artifacts.access_key and artifacts.secret_key_file: a bucket needs both")
	}
}
