"""Certificates and keys in PEM: checked, and issued by a private authority."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import NamedTuple, Self

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

CLOCK_SKEW_ALLOWANCE = timedelta(hours=1)
"""New certificates are backdated by this much, for machines whose clocks are behind."""


class CertificateInfo(NamedTuple):
    """The host names and the expiry of a certificate."""

    names: frozenset[str]
    """Host names that it is for."""
    expires_at_s: float
    """Since the Unix epoch."""


class PemKeyPair(NamedTuple):
    """A new certificate and its key, in PEM."""

    certificate: bytes
    key: bytes


def parse_certificate(chain: bytes, key: bytes) -> CertificateInfo:
    """Parse the first certificate of `chain`, and check that it matches `key`.

    Raises:
        ValueError: They do not match, or one of them cannot be parsed.
    """
    first = _load_certificates(chain)[0]
    try:
        private = load_pem_private_key(key, None)
    except TypeError:
        raise ValueError("the key is encrypted, and a node cannot prompt for its password") from None
    except ValueError, UnsupportedAlgorithm:
        raise ValueError("the key is not a private key in PEM, or not a whole one") from None
    if first.public_key() != private.public_key():
        raise ValueError("the key is that of another certificate")
    return CertificateInfo(_dns_names(first), first.not_valid_after_utc.timestamp())


def issuer_expires_at_s(chain: bytes, roots: bytes) -> float:
    """Return when the issuer of the first certificate of `chain` expires, in seconds since the Unix epoch.

    Raises:
        ValueError: The issuer is neither in `roots` nor in the chain.
    """
    first, *others = _load_certificates(chain)
    for issuer in [*others, *_load_certificates(roots)]:
        try:
            first.verify_directly_issued_by(issuer)
        except ValueError, TypeError, InvalidSignature:
            continue
        return issuer.not_valid_after_utc.timestamp()
    raise ValueError("the certificate was issued by another authority")


class CertificateAuthority:
    """A private authority, whose certificate is the only one that its holders trust."""

    def __init__(self, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> None:
        self._certificate = certificate
        self._key = key

    @classmethod
    def generate(cls, name: str, *, now_ms: int, days: int) -> Self:
        """Generate an authority that is valid for `days` days."""
        key = ec.generate_private_key(ec.SECP256R1())
        subject = _build_subject(name)
        certificate = (
            _certificate_builder(subject, subject, key, now_ms, days)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_build_key_usage(signs_certificates=True), critical=True)
            .sign(key, hashes.SHA256())
        )
        return cls(certificate, key)

    @classmethod
    def load(cls, certificate: bytes, key: bytes) -> Self:
        """Load an existing authority.

        Raises:
            ValueError: The certificate or the key is invalid.
        """
        parse_certificate(certificate, key)
        private = load_pem_private_key(key, None)
        if not isinstance(private, ec.EllipticCurvePrivateKey):
            raise ValueError("the key is not one that this command made")  # noqa: TRY004 - the file is wrong, no type
        return cls(_load_certificates(certificate)[0], private)

    @property
    def pem(self) -> PemKeyPair:
        """Its certificate and key."""
        return PemKeyPair(self._certificate.public_bytes(Encoding.PEM), _encode_private_key(self._key))

    def issue(self, name: str, *, now_ms: int, days: int) -> PemKeyPair:
        """Return a certificate for the host `name`, with which it can listen and connect."""
        key = ec.generate_private_key(ec.SECP256R1())
        authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        purposes = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
        certificate = (
            _certificate_builder(_build_subject(name), self._certificate.subject, key, now_ms, days)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_build_key_usage(signs_certificates=False), critical=True)
            .add_extension(purposes, critical=False)
            .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
            .add_extension(authority, critical=False)
            .sign(self._key, hashes.SHA256())
        )
        return PemKeyPair(certificate.public_bytes(Encoding.PEM), _encode_private_key(key))


def _load_certificates(data: bytes) -> Sequence[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(data)
    except ValueError:
        raise ValueError("the certificate is not one in PEM, or not a whole one") from None


def _dns_names(certificate: x509.Certificate) -> frozenset[str]:
    try:
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    except x509.ExtensionNotFound:
        return frozenset()
    return frozenset(extension.value.get_values_for_type(x509.DNSName))


def _build_subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _certificate_builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePrivateKey, now_ms: int, days: int
) -> x509.CertificateBuilder:
    now = datetime.fromtimestamp(now_ms // 1000, UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_SKEW_ALLOWANCE)
        .not_valid_after(now + timedelta(days=days))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _build_key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _encode_private_key(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
