# Runs scripts/unpack-debian in the empty folder $1, against a package repository in that folder,
# as if the packages in $2 were installed. See unpack_test.go.
set -euxo pipefail
umask 022
mkdir -p "$1"/{scripts,repository,dpkg,etc/{apt.conf.d,preferences.d,sources.list.d}}
cp ../../../scripts/unpack-debian "$1/scripts"
cd "$1"

# control prints the description of a package in a version.
control() {
	printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: Test\nDescription: Test\n' "$1" "$2"
	case $1 in
	tool) echo "Depends: tool-common (= $2), libc (>= $2)" ;;
	tool-desktop) printf 'Source: tool\nDepends: tool-common (= %s)\n' "$2" ;;
	tool-common) echo "Source: tool" ;;
	esac
}

mkdir -p build/tool/usr/bin build/{tool-common,tool-desktop,libc}/usr/share
# shellcheck disable=SC2016 # the program expands $0
printf '#!/bin/sh\ncat "${0%%/*}/../share/data"\n' >build/tool/usr/bin/tool
chmod +x build/tool/usr/bin/tool
echo works >build/tool-common/usr/share/data
touch build/tool-desktop/usr/share/desktop build/libc/usr/share/libc
for package in tool tool-common tool-desktop libc; do
	archive=repository/$package.deb
	mkdir "build/$package/DEBIAN"
	control "$package" 2 >"build/$package/DEBIAN/control"
	dpkg-deb --build "build/$package" "$archive"
	control "$package" 2 >>repository/Packages
	printf 'Filename: %s.deb\nSize: %s\nSHA256: %s\n\n' "$package" "$(wc -c <"$archive")" "$(sha256sum "$archive" | cut -d ' ' -f 1)" >>repository/Packages
done

for package in $2; do
	control "${package%=*}" "${package#*=}"
	printf 'Status: install ok installed\n\n'
done >dpkg/status

echo "deb [trusted=yes] copy:$PWD/repository ./" >etc/sources.list
cat >apt.conf <<CONF
Dir::Etc "$PWD/etc";
Dir::State "$PWD/dpkg";
Dir::State::status "$PWD/dpkg/status";
APT::Sandbox::User "$(id -un)";
CONF
APT_CONFIG=$PWD/apt.conf DPKG_ADMINDIR=$PWD/dpkg scripts/unpack-debian tool

test "$(bin/test/debian/bin/tool)" = works
test "$(ls bin/test/debian/root/usr/share)" = data
