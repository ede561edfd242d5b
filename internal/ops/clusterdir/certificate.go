package clusterdir

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"time"
)

const (
	day = 24 * time.Hour
	// validity is within the 825 days that Apple's systems accept for a server.
	validity   = 730 * day
	caValidity = 3650 * day
	// skewMax is how far a host's clock may be behind when it gets a new certificate.
	skewMax = day
)

// issuer signs certificates. Its own is created again each time: a verifier compares only the name and the key, so
// all of them are interchangeable.
type issuer struct {
	key     *ecdsa.PrivateKey
	cert    *x509.Certificate
	pem     []byte
	expires time.Time // of those that it issues
}

func newIssuer(key *ecdsa.PrivateKey, now time.Time) (*issuer, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Usher cluster authority"},
		NotBefore: now.Add(-skewMax), NotAfter: now.Add(caValidity),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &issuer{key: key, cert: cert, pem: encodeCertificate(der), expires: now.Add(validity)}, err
}

// issue returns a folder's certificate. Only a host's can identify a server.
func (i *issuer) issue(f folder, key *ecdsa.PrivateKey) ([]byte, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Usher client " + f.user},
		NotBefore: i.cert.NotBefore, NotAfter: i.expires,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if f.host != "" {
		template.Subject.CommonName = "Usher host"
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		if ip := f.host.ip(); ip != nil {
			template.IPAddresses = []net.IP{ip}
		} else {
			template.DNSNames = []string{string(f.host)}
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, i.cert, key.Public(), i.key)
	return encodeCertificate(der), err
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// newKey returns a private key, and the text of its file.
func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func readKey(path string) (*ecdsa.PrivateKey, error) {
	der, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	key, ok := parsed.(*ecdsa.PrivateKey)
	if err != nil || !ok {
		return nil, fmt.Errorf("%s is not an ECDSA key in PKCS #8 form", path)
	}
	return key, nil
}

func readPEM(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s is not a PEM file", path)
	}
	return block.Bytes, nil
}

// Expiry returns when the certificate in a file expires.
func Expiry(path string) (time.Time, error) {
	der, err := readPEM(path)
	if err != nil {
		return time.Time{}, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return time.Time{}, fmt.Errorf("%s: %w", path, err)
	}
	return cert.NotAfter, nil
}
