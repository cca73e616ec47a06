import shutil

import pytest

from tests.uml import machine

pytestmark = [pytest.mark.full, pytest.mark.timeout(200)]


def test_a_service_under_ipvs_is_an_alias_of_its_pod(tmp_path):
    if why := machine.why_not() or (not shutil.which("ipvsadm") and "ipvsadm is not installed"):
        pytest.skip(why)
    assert machine.boot(tmp_path, "guest_ipvs_checks.py")["aliases"] == [["10.96.0.2", 80, "n2", 7000]]
