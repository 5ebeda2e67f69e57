#!/bin/sh
# Prepares the token and the certificate of a container, and becomes stepd with the given options.
set -euf
umask 077
folder=/var/lib/stepd/container

refuse() {
  echo "stepd: $*" >&2
  exit 2
}

# stepd reads its token from a private file.
write_token() {
  [ ${#STEPD_ADMIN_TOKEN} -ge 16 ] ||
    refuse "STEPD_ADMIN_TOKEN has fewer than 16 characters; make one with: openssl rand -hex 32"
  [ -z "${STEPD_CONFIG_TOKEN_FILE:-}" ] ||
    refuse "STEPD_ADMIN_TOKEN and STEPD_CONFIG_TOKEN_FILE are both set; remove one"
  printf '%s\n' "$STEPD_ADMIN_TOKEN" >"$folder/token"
  export STEPD_CONFIG_TOKEN_FILE="$folder/token"
  unset STEPD_ADMIN_TOKEN
}

# Clients trust this very certificate, so it is replaced only when its names change.
write_certificate() {
  names=DNS:localhost,IP:127.0.0.1
  for name in $(printf %s "${STEPD_TLS_NAMES:-stepd}" | tr , ' '); do
    case $name in
      *[!A-Za-z0-9.:*_-]*)
        refuse "STEPD_TLS_NAMES: $name is not a host name or an IP address; write: stepd,10.0.0.5"
        ;;
      *:*) names=$names,IP:$name ;;
      *[!0-9.]*) names=$names,DNS:$name ;;
      *) names=$names,IP:$name ;;
    esac
  done
  if [ -s "$folder/certificate.pem" ] && [ -s "$folder/key.pem" ] &&
    grep -qsxF "$names" "$folder/names"; then
    return
  fi
  rm -f "$folder/names"
  failure=$(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 \
    -subj /CN=stepd -addext "subjectAltName=$names" -addext basicConstraints=critical,CA:FALSE \
    -keyout "$folder/key.pem" -out "$folder/certificate.pem" 2>&1) ||
    refuse "cannot make a certificate for $names; check STEPD_TLS_NAMES: $failure"
  printf '%s\n' "$names" >"$folder/names"
}

{ mkdir -p "$folder" && [ -w "$folder" ]; } ||
  refuse "user $(id -u) cannot write to /var/lib/stepd; mount a volume that belongs to this user"
rm -f "$folder/token"
[ -z "${STEPD_ADMIN_TOKEN+set}" ] || write_token
[ -n "${STEPD_CONFIG_TLS__CERTIFICATE:-}" ] || write_certificate
exec stepd "$@"
