"""The functions that the kinds' declarations name. A kind whose steps are all pure has none."""

from collections.abc import Callable
from typing import Any

from activities.keystone import credentials
from activities.kinds import keystoneapplicationcredential, keystoneroleassignment, keystoneuser
from activities.kinds.keystoneservice import account, catalog
from activities.kinds.mariadbdatabase import delivery, provision
from activities.kinds.mariadbdatabase import removal as mariadbremoval
from activities.step import removal
from activities.step.context import Functions

_ALL: tuple[Callable[..., Any], ...] = (
    removal.await_consumers,
    removal.release_claims,
    catalog.provision_catalog,
    account.provision_account,
    account.provision_account_credential,
    account.publish_account,
    account.nudge_account,
    keystoneuser.provision_user,
    keystoneuser.deliver_password,
    keystoneuser.request_password,
    keystoneroleassignment.assign_role,
    keystoneroleassignment.spare_shared_role,
    keystoneapplicationcredential.provision_credential,
    keystoneapplicationcredential.deliver_credential,
    keystoneapplicationcredential.renew_login,
    credentials.request_credential,
    provision.provision_database,
    delivery.deliver_database,
    mariadbremoval.withdraw_database,
)
FUNCTIONS: Functions = {function.__name__: function for function in _ALL}
